#!/bin/sh
# Installs the program `quorate` from a release: see docs/how-to/install.md.
# All work happens in functions, so a copy of this script that was cut off does nothing.
set -eu

usage() {
  cat << 'TEXT'
Install or upgrade the program `quorate`

Usage: install.sh [OPTIONS]

Options:
  --from PATH_OR_URL  The folder of a release, with SHA256SUMS and the archive in it
                      [default: the release that this script belongs to]
  --to FOLDER         Install into this folder [default: ~/.local/bin, or /usr/local/bin for root]
TEXT
}

# die PROBLEM FIX
die() {
  printf 'error: %s\n  help: %s\nNothing was installed.\n' "$1" "$2" >&2
  exit 1
}

# In a checkout, the address comes from Cargo.toml. ci/release writes both values into its copy.
own_release() {
  repository=$(setting repository)
  version=$(setting version)
  if [ -n "$repository" ]; then echo "$repository/releases/download/v$version"; fi
}

setting() {
  sed -n "s/^$1 = \"\(.*\)\"$/\1/p" "$(dirname "$0")/Cargo.toml" 2> /dev/null
}

read_options() {
  from=''
  to=''
  while [ $# -gt 0 ]; do
    case $1 in
      --from) from=${2?--from needs a path or an address} ;;
      --to) to=${2?--to needs a folder} ;;
      -h | --help) usage && exit ;;
      *) die "unknown option $1" 'the options are --from and --to' ;;
    esac
    shift 2
  done
  from=${from:-$(own_release || true)}
  [ -n "$from" ] || die 'Quorate has no public address for its releases yet' \
    'name the folder of a release with --from. ci/release builds one'
  if [ "$(id -u)" -eq 0 ]; then to=${to:-/usr/local/bin}; else to=${to:-$HOME/.local/bin}; fi
}

# Refuses addresses from which anyone on the network could replace both the archive and its checksum.
check_address() {
  echo "$from" | grep -Eq '^(https://|http://(127\.0\.0\.1|localhost|\[::1\])(:[0-9]+)?(/|$))' ||
    die "$from is not a secure address" 'use https://. Plain http:// works only for this host'
  command -v curl > /dev/null ||
    die 'curl is not installed' 'install it, or download the release and name its folder with --from'
}

# get FILE: copies a file of the release into the scratch folder.
get() {
  case $from in
    *://*)
      check_address
      curl --fail --silent --show-error --location --proto-redir =https --globoff \
        --connect-timeout 30 --speed-limit 1 --speed-time 60 --output "$scratch/$1" "${from%/}/$1" ||
        die "cannot download ${from%/}/$1" 'check the address and your network, and try again'
      ;;
    *)
      cp -- "$from/$1" "$scratch/" ||
        die "cannot read $1 in $from" '--from must name the folder of a release'
      ;;
  esac
}

# unpack ARCHIVE: gets and verifies the archive, and unpacks the program into the scratch folder.
unpack() {
  get SHA256SUMS
  expected=$(sed -n "s/^\([0-9a-f]\{64\}\)  $1$/\1/p" "$scratch/SHA256SUMS")
  [ -n "$expected" ] || die "SHA256SUMS in $from does not list $1" \
    'either that file is damaged, or the release has no program for this processor'
  get "$1"
  actual=$(sha256sum < "$scratch/$1" | cut -d ' ' -f 1)
  [ "$actual" = "$expected" ] ||
    die "$1 is damaged or incomplete: its checksum is $actual, not $expected" 'download it again'
  tar --extract --gzip --no-same-owner --file "$scratch/$1" --directory "$scratch" quorate ||
    die "cannot unpack quorate from $1" "check that $scratch has free space, or set TMPDIR"
}

# Tries the program next to its final place, and then renames it. A rename cannot stop halfway, and
# does not disturb a run that uses the old program.
put_in_place() {
  { mkdir -p -- "$to" && new=$(mktemp -- "$to/.quorate.XXXXXX") && cp -- "$scratch/quorate" "$new"; } ||
    die "cannot write to $to" 'check its permissions and free space, or name another folder with --to'
  chmod 755 -- "$new"
  installed=$("$new" --version) ||
    die 'the program does not run on this host' 'it needs Linux with glibc 2.28 or newer'
  mv -fT -- "$new" "$to/quorate" ||
    die "cannot replace $to/quorate" 'move it away, or name another folder with --to'
}

say_what_is_next() {
  program=$(cd -- "$to" && pwd)/quorate
  echo "Installed $installed as $program"
  found=$(command -v quorate || true)
  if [ -z "$found" ]; then
    echo "Add ${program%/*} to your PATH."
  elif [ "$(readlink -f "$found")" != "$(readlink -f "$program")" ]; then
    echo "Your PATH finds $found instead. Remove it, or put ${program%/*} first."
  fi
  echo 'Next: quorate doctor'
}

main() {
  read_options "$@"
  [ "$(uname -s)" = Linux ] || die "Quorate does not run on $(uname -s)" 'use a Linux host'
  new=''
  scratch=$(mktemp -d)
  trap 'rm -rf -- "$scratch" ${new:+"$new"}' EXIT
  trap 'exit 130' INT TERM HUP
  unpack "quorate-$(uname -m)-unknown-linux-gnu.tar.gz"
  put_in_place
  say_what_is_next
}

{ main "$@"; }
