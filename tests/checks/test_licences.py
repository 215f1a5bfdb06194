"""The licences that `make install` installs. The package and the image are made of the same files."""
import subprocess

import pytest

from lib import ROOT

pytestmark = pytest.mark.quick

# For each library: its package, a function of it, and a copyright holder.
LIBRARIES = [("liburing-dev", "io_uring_submit", "Jens Axboe"), ("libjemalloc-dev", "mallocx", "Jason Evans"),
             ("libxxhash-dev", "XXH64", "Yann Collet"), ("liblz4-dev", "LZ4_decompress_safe", "Yann Collet"),
             ("libzstd-dev", "ZSTD_createCCtx", "Yann Collet"), ("libluajit-5.1-dev", "lua_pcall", "Mike Pall"),
             ("libstemmer-dev", "sb_stemmer_new", "Martin Porter"), ("libutf8proc-dev", "utf8proc_iterate", "Public Software Group"),
             ("libpcre2-dev", "pcre2_match_8", "University of Cambridge"), ("node-llhttp", "llhttp_execute", "Fedor Indutny")]


def test_installation_has_the_licences_of_all_code_in_the_server(request, tmp_path):
    subprocess.run([ROOT / "packaging/install", request.config.option.build, tmp_path], check=True)
    folder = tmp_path / "share/doc/torc"
    for name in ("LICENSE", "NOTICES"):
        assert (ROOT / name).read_bytes() in (folder / "copyright").read_bytes()
    symbols = subprocess.check_output(["nm", "--defined-only", tmp_path / "bin/torc-server"], text=True).split()
    assert "main" in symbols
    for package, function, holder in LIBRARIES:
        if function in symbols:
            assert holder.encode() in (folder / "licenses" / package / "copyright").read_bytes()
