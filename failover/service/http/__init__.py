"""A member's HTTP API. `routes` lists the endpoints, `auth` controls access and `connection` handles the I/O."""
