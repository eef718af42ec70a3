"""Generates the OpenAPI 3.1 description of the HTTP API from the route table. The `/docs` page renders it."""

from __future__ import annotations

import re
from typing import Any

from failover.service.http.auth import Access
from failover.service.http.messages import BYTES, JSON
from failover.service.http.routes import ROUTES, Route

ABOUT = (
    "Every member serves the whole API, whether or not it is the host. A read reflects every write that "
    "was committed before it, unless its query contains `stale`. Error responses are JSON, with a message "
    "that explains the problem."
)


def describe() -> dict[str, Any]:
    """Return the OpenAPI document."""
    paths: dict[str, Any] = {}
    for route in ROUTES:
        paths.setdefault(route.path, {})[route.method.lower()] = _operation(route)
    return {
        "openapi": "3.1.0",
        "info": {"title": "failover", "version": "1", "description": ABOUT},
        "paths": paths,
        "components": {"securitySchemes": {"token": {"type": "http", "scheme": "bearer"}}},
    }


def _operation(route: Route) -> dict[str, Any]:
    parts = re.findall(r"{(\w+)}", route.path)
    operation: dict[str, Any] = {
        "operationId": route.handler.__name__,
        "summary": route.summary,
        "parameters": [
            *(_parameter("path", name, "") for name in parts),
            *(_parameter("query", name, description) for name, description in route.query),
            *(_parameter("header", name, description) for name, description in route.headers),
        ],
        "responses": {"2XX": {"description": "Success"}, "default": {"description": "Error, with an explanation"}},
    }
    if route.body:
        kind = JSON if route.body.startswith("{") else BYTES
        operation["requestBody"] = {"required": True, "content": {kind: {"example": route.body}}}
    if route.access is not Access.ANYBODY:
        operation["security"] = [{"token": []}] if route.access is Access.PROVEN else [{"token": []}, {}]
    return operation


def _parameter(where: str, name: str, description: str) -> dict[str, Any]:
    return {
        "name": name,
        "in": where,
        "description": description,
        "required": where == "path",
        "schema": {"type": "string"},
    }
