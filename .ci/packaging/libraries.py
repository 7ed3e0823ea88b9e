"""Prints name, version and licence of each library in the environment of this interpreter."""

from importlib.metadata import PackageMetadata, distributions


def licence(metadata: PackageMetadata) -> str:
    """Return the licence's name; older wheels have it as a classifier, or in a free text."""
    classified = (
        each.rpartition(" :: ")[2]
        for each in metadata.get_all("Classifier", [])
        if each.startswith("License ::")
    )
    named = metadata["License-Expression"] or ", ".join(classified) or metadata["License"]
    if not named:
        raise SystemExit(f"package: {metadata['Name']} names no licence")
    return named.splitlines()[0]


for library in sorted(distributions(), key=lambda each: each.name.lower()):
    if library.name != "trine":
        print(f"{library.name} {library.version}: {licence(library.metadata)}")
