"""A bounded model checker: checks the safety guarantees in every state that a few real Raft cores can reach."""
