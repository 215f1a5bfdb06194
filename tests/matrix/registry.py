"""Finds the rows that the types register."""
import dataclasses
import functools
import importlib.util
import pathlib

from lib import ROOT

from .row import Row

PRODUCT_TYPES, TEST_TYPES = "server/types", "tests/types"


def is_debug(build: pathlib.Path) -> bool:
    """Whether its servers have the types of tests/types and the checker of the change feed."""
    flags = pathlib.Path(build) / "flags"
    return flags.exists() and "-DTORC_DEBUG" in flags.read_text().split()


def type_folders(with_test_types: bool) -> list[pathlib.Path]:
    parents = [PRODUCT_TYPES, TEST_TYPES] if with_test_types else [PRODUCT_TYPES]
    return [folder for parent in parents for folder in sorted((ROOT / parent).glob("*")) if any(folder.glob("*.c"))]


def rows_of(folder: pathlib.Path) -> list[Row]:
    """Each is named after the folder, as in hash/small. A type without matrix_rows.py is an error."""
    spec = importlib.util.spec_from_file_location(folder.name + "_rows", folder / "matrix_rows.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return [dataclasses.replace(row, name=folder.name + "/" + row.name) for row in module.ROWS]


@functools.cache
def find_rows(with_test_types: bool) -> list[Row]:
    return [row for folder in type_folders(with_test_types) for row in rows_of(folder)]
