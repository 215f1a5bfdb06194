"""The test beside Redis. See README.md."""
