"""A realistic mix of clients, and its backend. Both run on Debian's own Python, which has h2 and grpc."""
