"""`demo-game showcase`: runs several players on this computer and repeatedly takes their host down."""
