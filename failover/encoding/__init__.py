"""Strict serialization of typed values.

codec.py              encodes and decodes messages as CBOR
compiler.py           generates a class's encoder and decoder from its type hints
bounds.py             type annotations that limit the size or range of a field
displayed_text.py     sanitizes untrusted strings for display
text_order.py         prepares right-to-left strings for drawing
"""
