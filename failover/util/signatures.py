"""Reads the parameters of an application's functions."""

import annotationlib
import inspect
from collections.abc import Callable


def signature_of(function: Callable[..., object]) -> inspect.Signature:
    """Return the signature of a function, even if an annotation names a type that only a type checker imports."""
    return inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)
