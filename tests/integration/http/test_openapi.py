"""The OpenAPI document describes what the server accepts and returns."""

import json
import re

import jsonschema
import pytest

from failover.http.member_api.auth import Access
from failover.http.member_api.openapi import describe
from failover.http.member_api.routes import ROUTES
from failover.http.messages import EVENTS, JSON
from tests.support.http_client import opened, services


@pytest.mark.parametrize("route", ROUTES, ids=lambda route: f"{route.method} {route.path}")
def test_a_route_describes_its_path_parameter_and_has_valid_schemas(route):
    assert re.findall(r"{(\w+)}", route.path) == [each.name for each in route.parameters if each.where == "path"]
    bodies = [*route.responses.values(), *([route.body] if route.body else [])]
    for schema in [each.schema for each in route.parameters] + [s for b in bodies for s in b.content.values()]:
        jsonschema.Draft202012Validator.check_schema(schema)


async def test_the_examples_are_accepted_and_the_responses_match_their_schemas(world):
    (ann,) = await services(world)
    document = describe()
    async with opened(ann) as server:
        client = server.connect()
        for route in ROUTES:
            if route.access is Access.PROVEN or list(next(iter(route.responses.values())).content) == [EVENTS]:
                continue  # these stop or remove the member, or never finish
            await client.ask("PUT", "/kv/color", b"\xff")
            await client.ask("PUT", "/message", '{"topic": "mail", "message": [1]}')
            operation = document["paths"][route.path][route.method.lower()]
            path = route.path.format(**{each["name"]: each.get("example") for each in operation["parameters"]})
            content = operation.get("requestBody", {}).get("content", {})
            body = json.dumps(content[JSON]["example"]) if JSON in content else "blue" if content else ""
            reply = await client.ask(route.method, path, body)
            assert reply.status in (409, *route.responses), (route, reply)
            described = operation["responses"][str(reply.status)]
            assert {name.lower() for name in described.get("headers", {})} <= reply.headers.keys()
            if reply.body:
                schema = described["content"][reply.headers["content-type"].partition(";")[0]]["schema"]
                if reply.headers["content-type"] == JSON:
                    jsonschema.validate(reply.json(), {**schema, "components": document["components"]})
