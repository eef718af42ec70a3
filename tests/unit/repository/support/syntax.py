"""Parses each source file once, however many rules inspect it."""

import ast
from functools import cache


@cache
def parse(source: str) -> ast.Module:
    """Return the syntax tree of `source`. Callers share it, and must not modify it."""
    return ast.parse(source)


@cache
def walk(tree: ast.AST) -> tuple[ast.AST, ...]:
    """Return all nodes of `tree`, like `ast.walk`."""
    return tuple(ast.walk(tree))
