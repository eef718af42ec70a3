"""The CBOR tags that every decoder of untrusted bytes must override."""

BUILT_IN_TAGS = (*range(6), 25, 28, 29, 30, 35, 36, 37, 52, 54, 100, 256, 258, 260, 261, 1004, 43000, 55799)
"""cbor2 has its own decoders for these, and does not call `tag_hook`, so the hook cannot reject them."""
