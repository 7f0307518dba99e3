"""Causes faults in a `Network`, and observes what the clients of its virtual address notice."""
