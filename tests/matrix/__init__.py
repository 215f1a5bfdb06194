"""The matrix test: every row of every type, on every path, under every condition. See README.md."""
