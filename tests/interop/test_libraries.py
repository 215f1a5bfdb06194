"""The applications in the folders here, with client libraries from npm, against one server."""
import pathlib

import pytest

from lib import javascript

HERE = pathlib.Path(__file__).parent


@pytest.mark.quick
@pytest.mark.parametrize("name", sorted(str(path.relative_to(HERE)) for path in HERE.glob("*/*.js")))
def test_an_application_works(sandbox, npm_packages, name):
    javascript.run_checks(sandbox, HERE / name, {"TORC_PORT": str(sandbox.server().port)})
