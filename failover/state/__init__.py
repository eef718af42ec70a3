"""The replicated state: everything that members derive from the log. See `replica` for an overview."""
