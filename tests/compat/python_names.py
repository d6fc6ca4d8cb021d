"""Prints the public names of the installed Python SDK, with the parameters of its functions."""

import inspect

import wmall
import wmall.generated


def show(name: str, value: object) -> None:
    print(name)
    if inspect.isfunction(value) or inspect.ismethod(value):
        for position, parameter in enumerate(inspect.signature(value).parameters.values()):
            place = "keyword" if parameter.kind == parameter.KEYWORD_ONLY else position
            print(name, place, parameter.name)
            if parameter.default is not parameter.empty:
                print(name, place, parameter.name, "is optional")
    elif inspect.isclass(value):
        for base in value.__mro__:
            for member in [*vars(base), *inspect.get_annotations(base)]:
                if base.__module__.startswith("wmall") and (member == "__init__" or not member.startswith("_")):
                    show(f"{name}.{member}", getattr(value, member, None))


for export in wmall.__all__:
    show(f"python {export}", getattr(wmall, export))
for export, definition in vars(wmall.generated).items():
    if not export.startswith("_") and getattr(definition, "__module__", "") == "wmall.generated":
        show(f"python generated.{export}", definition)
