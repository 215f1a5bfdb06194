"""Three promises that hold for every command. README.md explains them."""
