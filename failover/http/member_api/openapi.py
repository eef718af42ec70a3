"""Generates the OpenAPI 3.1 description of the HTTP API from the route table. The `/docs` page renders it."""

from dataclasses import replace
from typing import Any

from failover.http.member_api.auth import Access
from failover.http.member_api.route import BOOLEAN, STRING, Body, Parameter, Route, object_of
from failover.http.member_api.routes import ROUTES
from failover.http.messages import JSON

ABOUT = (
    "Every member serves the whole API, whether or not it is the host. A read reflects every write that "
    "was committed before it, unless its query contains `stale`. Error responses are JSON, with a message "
    "that explains the problem."
)
_ERROR = {JSON: {"$ref": "#/components/schemas/Error"}}
_COMMON_ERRORS = {
    400: "The request is invalid",
    408: "The request did not arrive in time",
    413: "The request body is too large",
    431: "The request headers are too large",
    503: "There is no host, or this member is starting, stopping or overloaded; the request had no effect",
}
_AUTH_ERRORS = {
    401: "The token is missing or wrong",
    403: "The token does not allow this request, or a browser sent it on behalf of another website",
}


def describe() -> dict[str, Any]:
    """Return the OpenAPI document."""
    paths: dict[str, Any] = {}
    for route in ROUTES:
        paths.setdefault(route.path, {})[route.method.lower()] = _operation(route)
    return {
        "openapi": "3.1.0",
        "info": {"title": "failover", "version": "1", "description": ABOUT},
        "paths": paths,
        "components": {
            "schemas": {"Error": object_of(success={"const": False}, error=STRING)},
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }


def _operation(route: Route) -> dict[str, Any]:
    operation: dict[str, Any] = {
        "operationId": route.handler.__name__,
        "summary": route.summary,
        "parameters": [_parameter(parameter) for parameter in route.parameters],
        "responses": {str(status): _body(body) for status, body in sorted(_responses(route).items())},
    }
    if route.body is not None:
        # An empty body is a valid string of bytes, but it is not valid JSON.
        operation["requestBody"] = _body(route.body) | {"required": JSON in route.body.content}
    if route.access is not Access.ANYBODY:
        operation["security"] = [{"token": []}] if route.access is Access.PROVEN else [{"token": []}, {}]
    return operation


def _responses(route: Route) -> dict[int, Body]:
    """Return the route's own responses, plus the errors that the server produces outside of the handler."""
    errors = dict(_COMMON_ERRORS)
    if route.access is not Access.ANYBODY:
        errors |= _AUTH_ERRORS
    if not route.is_safe:
        errors[504] = "The request timed out, and may or may not have taken effect"
    if "{" in route.path:
        errors[404] = "The path parameter is missing"
    responses = {status: Body(text, _ERROR) for status, text in (errors | dict(route.errors)).items()}
    for status, body in route.responses.items():
        shared = responses[status].content if status in responses else {}
        responses[status] = replace(body, content={**body.content, **shared})
    return responses


def _body(body: Body) -> dict[str, Any]:
    described: dict[str, Any] = {"description": body.description}
    example = {} if body.example is None else {"example": body.example}
    if body.content:
        described["content"] = {kind: {"schema": schema} | example for kind, schema in body.content.items()}
    if body.headers:
        described["headers"] = {
            name: {"description": text, "required": True, "schema": STRING} for name, text in body.headers
        }
    return described


def _parameter(parameter: Parameter) -> dict[str, Any]:
    described: dict[str, Any] = {
        "name": parameter.name,
        "in": parameter.where,
        "description": parameter.description,
        "required": parameter.where == "path",
        "schema": parameter.schema,
    }
    if parameter.where == "query" and parameter.schema == BOOLEAN:
        described["allowEmptyValue"] = True
    if parameter.example is not None:
        described["example"] = parameter.example
    return described
