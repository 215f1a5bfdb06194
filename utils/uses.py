"""Finds the headers, modules and programs that a source file takes from outside the repository, without running it.

They are written as in deps/provides: <header.h>, python:module, tcl:package, or the name of a program. A program is found where
its name is a literal: as a command of a shell script or of the Makefile, or in a call of Python or Tcl that starts a process."""
import ast
import re
from collections.abc import Iterator

PROGRAM = re.compile(r"(?:(?:/usr)?/s?bin/)?([a-z][\w+-]*(?:\.[a-z]+\d?)?)")
SHELL_BUILTINS = set("break case cd command continue declare done echo esac eval exit export false fi for getopts kill local mapfile "
                     "printf pwd read readonly return set shift shopt source test trap true type ulimit umask unset wait".split())
BEFORE_A_COMMAND = re.compile(r"if|then|else|elif|while|until|do|time|exec|env|nice|sudo|as_root|timeout|xargs|[!{]|\w+\+?=.*|[-\d].*")
# Python functions that start a process, and the position of the program among their arguments.
STARTERS = {"run": 0, "machine.run": 0, "output": 0, "shutil.which": 0, "os.execvp": 0, "os.execlp": 0, "sandbox.spawn": 1, "Process": 2,
            **{"subprocess." + name: 0 for name in ("run", "Popen", "call", "check_call", "check_output")}}
SHELL_STARTERS = ("os.system", "os.popen", "subprocess.getoutput")


def program(word: str) -> Iterator[str]:
    if match := PROGRAM.fullmatch(word):
        yield match[1]


def unquoted_parts(script: str) -> Iterator[str]:
    """The script and each command substitution in it, without comments, and with $ in place of all that is quoted or substituted."""
    in_code = re.compile(r"""\\.|'[^']*'|(?<!\S)#[^\n]*|\$\{[^{}]*\}|=~ \S+|[$<=]?\(\(?|.""", re.S)
    in_quotes = re.compile(r"\\.|\$\(\(?|.", re.S)
    openers, texts, at = [""], [""], 0
    while match := (in_quotes if openers[-1] == '"' else in_code).match(script, at):
        token, at = match[0], match.end()
        if openers[-1] and token == ('"' if openers[-1] == '"' else ")"):
            opener, text = openers.pop(), texts.pop()
            at += opener.endswith("((")
            texts[-1] += "$ ;" if opener == "(" and not text else "$"  # the body of a function follows its ()
            if opener in ("(", "$(", "<("):
                yield text
        elif token == '"' or re.fullmatch(r"\$\(+" if openers[-1] == '"' else r"[$<=]?\(+", token):
            openers.append(token)
            texts.append("")
        else:
            texts[-1] += " " if token == "\\\n" or (token[0] == "#" and len(token) > 1) else token if len(token) == 1 else "$"
    yield from texts


def shell_functions(script: str) -> set[str]:
    return set(re.findall(r"(\w+)\(\) *[{(]", script))


def in_shell(script: str) -> Iterator[str]:
    own = SHELL_BUILTINS | shell_functions(script)
    script = re.sub(r"(?<!<)<<-? ?['\"]?(\w+)['\"]?([^\n]*)\n.*?^\s*\1$", r"\2", script, flags=re.S | re.M)  # here documents
    for part in unquoted_parts(script):
        part = re.sub(r"\[\[ .*? \]\]", "$", part, flags=re.S)
        part = re.sub(r"[^;\n]*\)", ";", part)  # the patterns of `case`
        for command in re.split(r"[;|\n]|(?<![<>])&", part):
            first = next((word for word in command.split() if not BEFORE_A_COMMAND.fullmatch(word)), "")
            if first not in own:
                yield from program(first)


def in_makefile(text: str) -> Iterator[str]:
    recipes, count = "\n".join(re.findall(r"(?m)^\t[@-]*(.*)", text.replace("\\\n", " "))).replace("$$", "\0"), 1
    while count:
        recipes, count = re.subn(r"\$\([^()]*\)", "\0MAKE", recipes)
    return in_shell(recipes.replace("\0", "$"))


def dotted_name(node: ast.expr) -> str:
    """Its last two parts, such as sandbox.spawn."""
    if isinstance(node, ast.Attribute):
        return dotted_name(node.value).split(".")[-1] + "." + node.attr
    return getattr(node, "id", "")


def in_call(name: str, call: ast.Call) -> Iterator[str]:
    nodes = [node for argument in call.args[STARTERS.get(name, 0):] for node in getattr(argument, "elts", [argument])]
    if nodes and ast.unparse(nodes[0]).endswith(".prefix()"):  # it runs the rest on a machine of the test's network
        del nodes[0]
    words = [str(node.value) if isinstance(node, ast.Constant) else "$" for node in nodes] or ["$"]
    if name in SHELL_STARTERS or any(keyword.arg == "shell" for keyword in call.keywords):
        yield from in_shell(words[0])
    else:
        yield from program(next((word for word in words if not BEFORE_A_COMMAND.fullmatch(word)), ""))
        if words[0] in ("sh", "bash") and len(words) > 2 and re.fullmatch(r"-\w*c", words[1]):
            yield from in_shell(words[2])


def in_python(text: str) -> Iterator[str]:
    functions = {*STARTERS, *SHELL_STARTERS} - set(re.findall(r"(?m)^ +def (run|output)\((?!self)", text))
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import):
            yield from ("python:" + alias.name.split(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            yield "python:" + node.module.split(".")[0]
        elif isinstance(node, ast.Call) and (name := dotted_name(node.func)) in functions:
            yield from in_call(name, node)


def in_tcl(text: str) -> Iterator[str]:
    yield from ("tcl:" + name for name in re.findall(r"(?m)(?:^|[\[{;]) *package require (?:-exact )?([\w:]+)", text))
    for word in re.findall(r"""(?m)(?:^|[\[{;]) *(?:exec(?: -\S+)* |open "?\|(?:\[list )?)([^\s\]}"]+)""", text):
        yield from program(word)


def in_file(path: str, text: str) -> Iterator[str]:
    first_line = re.match(r"#!(?:/usr/bin/env )?(\S+)", text)
    interpreter = first_line[1].split("/")[-1] if first_line else ""
    yield from program(interpreter)
    if path.endswith((".c", ".h")):
        yield from re.findall(r"(?m)^# *include *(<.+?>)", text)
    elif path.endswith(".py") or interpreter == "python3":
        yield from in_python(text)
    elif path.endswith(".tcl") or interpreter == "tclsh":
        yield from in_tcl(text)
    elif path.endswith(".sh") or interpreter in ("sh", "bash"):
        yield from in_shell(text)
    elif path == "Makefile" or path.endswith(".mk"):
        yield from in_makefile(text)
