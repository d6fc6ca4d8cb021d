#!/usr/bin/env bash
# Builds the manual's two books: the store and the validators in target/book, and the business in its docs/business.
# Fails on a broken internal link or anchor, and on a page that its book's SUMMARY.md omits.
#
# The pages are staged and built in the repository's layout, so the same relative links work within a book, between the
# books and on a Git forge.
set -euo pipefail

MDBOOK=0.5.2
LYCHEE=0.23.0

if [ $# != 1 ] || [ ! -f "$1" ] || [ ! -x "$1" ]; then
  echo "usage: docs/build.sh PATH_OF_WMALL_BINARY" >&2
  exit 2
fi
wmall=$(realpath "$1")
cd "$(dirname "$0")/.."
stage=$PWD/target/book-source
book=$PWD/target/book
business=docs/business

fail() {
  echo "$*" >&2
  exit 1
}

# Puts a tool on PATH, unless it is there already.
need() {
  local name=$1 version=$2
  local prefix=$PWD/target/tools/$name-$version
  command -v "$name" >/dev/null && return
  test -x "$prefix/bin/$name" \
    || micromamba create -y -q -p "$prefix" --override-channels -c conda-forge "$name=$version" \
    || fail "$name is missing; put $name $version or micromamba on PATH"
  PATH=$PATH:$prefix/bin
}

# Prints the relative link targets of a Markdown file, without their anchors.
links_of() {
  { grep -oE '\]\([^):#]+[)#]' "$1" || true; } | sed -E 's/^..(.*).$/\1/'
}

# Prints the pages that belong in a book: those at the top and under docs/, and every README.md and FORMAT.md.
pages() {
  find . \( -name target -o -name node_modules -o -name '.?*' \) -prune -o -name '*.md' -printf '%P\n' \
    | grep -E '^docs/|^[^/]+$|/(README|FORMAT)\.md$' | grep -vE '(^|/)SUMMARY\.md$'
}

# Stages a page, with the images and source files that it links to.
stage_page() {
  local page=$1 link file
  cp --parents "$page" "$stage/src"
  links_of "$page" | while read -r link; do
    [[ $link == *.md ]] && continue
    file=$(realpath -ms --relative-to=. "$(dirname "$page")/$link")
    [[ -f $file && $file != ../* ]] || fail "$page links to $link, which is not a file of the repository"
    cp --parents "$file" "$stage/src"
  done
}

# Fails unless a staged summary links to every page on standard input. The second argument is the summary's source.
check_listed() {
  local summary=$1 source=$2 omitted
  omitted=$(comm -23 <(sort) <(links_of "$summary" | sort))
  [ -z "$omitted" ] || fail "add these pages to $source:"$'\n'"$omitted"
}

need mdbook "$MDBOOK"
need lychee "$LYCHEE"

rm -rf "$stage" "$book"
mkdir -p "$stage/src/docs/reference"
cp docs/book.toml "$stage"
pages | while read -r page; do stage_page "$page"; done
"$wmall" man --markdown "$stage/src/docs/reference"

# A generated page has no file on a forge, so the summary has its path in a comment. Turn those comments into links, and
# make all links relative to the repository's root.
sed -E -e 's|\]\(\) <!-- generated: (.*) -->|](\1)|' -e 's|\]\(|](docs/|' -e 's|\(docs/\.\./|(|' \
  docs/SUMMARY.md >"$stage/src/SUMMARY.md"
cp "$business/SUMMARY.md" "$stage/src/$business"

(cd "$stage/src" && pages) | grep -v "^$business/" | check_listed "$stage/src/SUMMARY.md" docs/SUMMARY.md
pages | sed -n "s|^$business/||p" | check_listed "$business/SUMMARY.md" "$business/SUMMARY.md"

# mdbook empties its destination, so the outer book comes first.
mdbook build "$stage" --dest-dir "$book"
MDBOOK_BOOK__SRC=src/$business \
  MDBOOK_BOOK__TITLE="Wmall Store: the business" \
  MDBOOK_BOOK__DESCRIPTION="Loyalty points, the mall and the other applications on the ledger of Wmall Store" \
  mdbook build "$stage" --dest-dir "$book/$business"

find "$book" -name '*.html' -exec lychee --offline --include-fragments --no-progress --root-dir "$book" {} +
echo "the manual is in target/book/index.html, and the business's book in target/book/$business/index.html"
