"""The flags that the four commands share, read as etcdctl reads them."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Mapping
from typing import Any, Final, NoReturn, TypeVar

import attrs
import click

from core.model.keys import prefix_end
from server.cli.client import DURATION, access_of, access_options
from server.cli.kv.endings import CommandError, Exit
from server.cli.kv.formats import FORMATS, YAML, Format
from server.cli.kv.streams import printable
from server.client.calls import Access, target_of

_INT64: Final = range(-(1 << 63), 1 << 63)
AFTER_DASHES: Final = f"{__name__}.after_dashes"
"""Key in `Context.meta`: how many words follow `--`."""

_ALL: Final = b"\0"
"""As a key: the first one. As a range end: no end."""
_KEEPALIVE_S_MIN: Final = 10.0
"""As in Go's gRPC: servers close connections that ping more often than every 5 s."""
_TRUTH: Final = {
    **dict.fromkeys(("1", "t", "T", "true", "True", "TRUE"), True),
    **dict.fromkeys(("0", "f", "F", "false", "False", "FALSE"), False),
}
_EPILOG: Final = (
    "Exit codes are etcdctl's: 0 success, 1 failure or unknown flag, 2 failed login, "
    "4 unsupported value of a flag, 5 watch canceled, 128 wrong arguments."
)
_COMMAND = TypeVar("_COMMAND", bound=Callable[..., object])


class EtcdctlCommand(click.Command):
    """A command that takes Go's spellings of flags, and ends with etcdctl's exit codes."""

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Name the exit codes."""
        formatter.write_paragraph()
        formatter.write_text(_EPILOG)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse the words as Go does; see `_respelled`."""
        end = args.index("--") if "--" in args else len(args)
        ctx.meta[AFTER_DASHES] = len(args[end + 1 :])
        words, switches = _respelled(args[:end], self.params)
        try:
            rest = super().parse_args(ctx, [*words, *args[end:]])
        except click.NoSuchOption as fault:
            hint = "A key or value that begins with a dash goes after --; see --help"
            _end(ctx, Exit.ERROR, f"{fault.format_message()} {hint}")
        except click.BadParameter as fault:
            is_file = fault.param is not None and isinstance(fault.param.type, click.Path)
            _end(ctx, Exit.BAD_ARGUMENTS if is_file else Exit.ERROR, fault.format_message())
        except click.UsageError as fault:
            _end(ctx, Exit.ERROR, fault.format_message())
        ctx.params.update(switches)
        return rest

    def invoke(self, ctx: click.Context) -> object:
        """Run the command; report an error in one line."""
        try:
            return super().invoke(ctx)
        except CommandError as fault:
            _end(ctx, fault.code, str(fault))
        except click.UsageError as fault:
            _end(ctx, Exit.BAD_ARGUMENTS, fault.format_message())
        except KeyboardInterrupt:
            sys.exit(Exit.INTERRUPTED)


def _respelled(args: list[str], params: list[click.Parameter]) -> tuple[list[str], dict[str, bool]]:
    """Return the words as click reads them, and the switches that they set, by parameter.

    Go takes `--prefix=false` and `-w=json`, and joins the lists of several `--endpoints`.
    """
    options = {
        name: param for param in params if isinstance(param, click.Option) for name in param.opts
    }
    words: list[str] = []
    switches: dict[str, bool] = {}
    endpoints: list[str] = []
    waiting = iter(args)
    for word in waiting:
        name, equals, value = word.partition("=")
        option = options.get(name)
        if option is None or (option.is_flag and equals and value not in _TRUTH):
            words.append(word)
        elif option.is_flag:
            switches[str(option.name)] = _TRUTH[value] if equals else True
        elif (given := value if equals else next(waiting, None)) is None:
            words.append(word)
        elif name == "--endpoints":
            endpoints.append(given)
            words += [name, ",".join(endpoints)]
        else:
            words += [name, given]
    return words, switches


def _end(context: click.Context, code: Exit, sentence: str) -> NoReturn:
    click.echo(printable(f"{context.command_path}: {sentence.removesuffix('.')}."), err=True)
    sys.exit(code)


def global_flag(*names: str, **settings: Any) -> Callable[[_COMMAND], _COMMAND]:
    """Return an option that, as etcdctl's global flags do, also reads ETCDCTL_<NAME>."""
    variable = "ETCDCTL_" + names[0].removeprefix("--").replace("-", "_").upper()
    return click.option(*names, envvar=variable, show_envvar=True, show_default=True, **settings)


def shared_options(command: _COMMAND) -> _COMMAND:
    """Add the flags for output and connection; `format_of` and `access_from` read them."""
    command = access_options(command)
    flags: dict[str, dict[str, Any]] = {
        "--insecure-skip-tls-verify": {"is_flag": True, "hidden": True},
        "--insecure-transport": {
            "is_flag": True,
            "default": True,
            "help": "With =false, endpoints without a scheme use TLS even without --cacert.",
        },
        "--keepalive-timeout": {
            "type": DURATION,
            "default": "6s",
            "help": "A watch leaves a member whose ping is unanswered for this long.",
        },
        "--keepalive-time": {
            "type": DURATION,
            "default": "10s",
            "help": "A watch pings a silent member after this time, 10s at least.",
        },
        "--dial-timeout": {
            "type": DURATION,
            "default": "2s",
            "help": "Try the next endpoint if one does not answer for this long.",
        },
        "--hex": {"is_flag": True, "help": "Print keys and values as \\xNN."},
    }
    for name, settings in flags.items():
        command = global_flag(name, **settings)(command)
    formats = "simple, json or fields. For get and watch also yaml: decodes Kubernetes' objects."
    write_out = global_flag("--write-out", "-w", default="simple", metavar="FORMAT", help=formats)
    return write_out(command)


def show_secrets_option(command: _COMMAND) -> _COMMAND:
    """Add `--show-secrets`. A command with this flag can write YAML."""
    text = "With --write-out=yaml: do not hide the values of Secrets."
    return click.option("--show-secrets", is_flag=True, help=text)(command)


def format_of(shared: Mapping[str, Any]) -> Format:
    """Return the output format. Raises CommandError, click.UsageError."""
    names = (*FORMATS, YAML) if "show_secrets" in shared else FORMATS
    name = one_of("--write-out", shared["write_out"], {name: name for name in names})
    shows_secrets = shared.get("show_secrets", False)
    if shows_secrets and name != YAML:
        raise click.UsageError("--show-secrets is only for --write-out=yaml: others hide nothing")
    for flag in ("hex", "keys_only", "count_only"):
        if name == YAML and shared.get(flag):
            other = flag.replace("_", "-")
            raise click.UsageError(f"--{other} and --write-out=yaml exclude each other: choose one")
    return Format(name, is_hex=shared["hex"], shows_secrets=shows_secrets)


def access_from(shared: Mapping[str, Any], *, pings: bool = False) -> Access:
    """Return how members are reached. Raises CommandError, click.UsageError.

    Only a watch needs pings to notice a silent member: other requests have a timeout.
    """
    if shared["insecure_skip_tls_verify"]:
        raise CommandError(
            Exit.BAD_FEATURE,
            "--insecure-skip-tls-verify is not supported: give the members' authority as --cacert",
        )
    names = ("endpoints", "cacert", "cert", "key", "command_timeout")
    access = access_of(**{name: shared[name] for name in names})
    for endpoint in access.endpoints:
        target_of(endpoint, has_certificates=False)  # A wrong one is named even if unused.
    scheme = "" if shared["insecure_transport"] else "https://"
    keepalive_s = max(shared["keepalive_time"], _KEEPALIVE_S_MIN), shared["keepalive_timeout"]
    return attrs.evolve(
        access,
        endpoints=tuple(each if "://" in each else scheme + each for each in access.endpoints),
        dial_timeout_s=shared["dial_timeout"],
        keepalive_s=keepalive_s if pings else None,
    )


_VALUE = TypeVar("_VALUE")


def one_of(flag: str, given: str, values: Mapping[str, _VALUE]) -> _VALUE:
    """Return what a word of a flag stands for. Raises CommandError."""
    if given not in values:
        *others, last = filter(None, values)
        sentence = f'{flag} cannot be "{given}": write {", ".join(others)} or {last}'
        raise CommandError(Exit.BAD_FEATURE, sentence)
    return values[given]


def range_of(words: tuple[str, ...], *, prefix: bool, from_key: bool) -> tuple[bytes, bytes]:
    """Return key and range end of KEY [RANGE_END]. Raises click.UsageError."""
    if len(words) not in (1, 2):
        raise click.UsageError(
            f"give a key, and for a range its end, not {len(words)} arguments; "
            "to name all keys write: '' --prefix"
        )
    ends = {"a range end": len(words) == 2, "--prefix": prefix, "--from-key": from_key}
    if len(given := [name for name, is_given in ends.items() if is_given]) > 1:
        raise click.UsageError(f"{' and '.join(given)} exclude each other: choose one")
    key = os.fsencode(words[0])
    if prefix or from_key:
        return key or _ALL, prefix_end(key) if prefix else _ALL
    return key, os.fsencode(words[1]) if len(words) == 2 else b""


def int64(text: str) -> int:
    """Return a revision or a limit. Raises ValueError."""
    if not re.fullmatch(r"[+-]?[0-9]{1,19}", text) or int(text) not in _INT64:
        raise ValueError(f'"{text}" is not a whole number of 64 bits')
    return int(text)


def lease_of(text: str) -> int:
    """Return the ID of --lease. Raises click.UsageError."""
    if not re.fullmatch(r"[+-]?[0-9a-fA-F]+", text) or int(text, 16) not in _INT64:
        raise click.UsageError(
            f'--lease cannot be "{text}": write the ID in hexadecimal, such as 694d77aa9e38260f'
        )
    return int(text, 16)
