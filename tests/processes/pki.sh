# shellcheck shell=bash
# Functions with which tests make certificates and CRLs in the current directory; pki.rs runs them.

# issue NAME ISSUER [EXTENSION...] writes NAME.key, NAME.crt, NAME.chain (with its issuers) and NAME.pem (key and chain).
# Without extensions the certificate has version 1. If ISSUER is NAME, it is self-signed.
# KEY is a curve, the bits of an RSA key, or a key file; SUBJECT, DAYS and SIGN (options of openssl) are optional too.
issue() {
  local name=$1 issuer=$2 key=${KEY:-P-256} signer sign
  shift 2
  # Each name keeps its key of each kind, since starting openssl takes most of the time.
  local kept=kept-$name-$key
  if [ ! -e "$kept" ]; then
    case $key in
      *.key) cp "$key" "$kept" ;;
      P-*) openssl genpkey -algorithm EC -pkeyopt "ec_paramgen_curve:$key" -out "$kept" ;;
      ED*) openssl genpkey -algorithm "$key" -out "$kept" ;;
      *) openssl genrsa -out "$kept" "$key" ;;
    esac
    openssl pkey -in "$kept" -pubout -out "$kept.pub"
  fi
  cp "$kept" "$name.key"
  read -ra sign <<<"${SIGN:-}"
  signer=(-key "$name.key")
  [ "$issuer" = "$name" ] || signer=(-force_pubkey "$kept.pub" -CA "$issuer.crt" -CAkey "$issuer.key")
  if [ $# -gt 0 ]; then
    printf '%s\n' "$@" >"$name.ext"
    signer+=(-extfile "$name.ext")
  fi
  openssl x509 -new "${signer[@]}" "${sign[@]}" -subj "${SUBJECT:-/CN=$name}" -days "${DAYS:-30}" -out "$name.crt"
  cp "$name.crt" "$name.chain"
  [ "$issuer" = "$name" ] || cat "$issuer.chain" >>"$name.chain"
  cat "$name.key" "$name.chain" >"$name.pem"
}

# ca NAME ISSUER [EXTENSION...]
ca() {
  issue "$1" "$2" basicConstraints=critical,CA:TRUE "${@:3}"
}

# as_ca ISSUER ARGUMENT... runs `openssl ca`. With CRL_EXTENSIONS, its CRLs have version 2 and these lines.
as_ca() {
  local issuer=$1
  shift
  touch "$issuer.index"
  printf '%s\n' '[ca]' default_ca=own '[own]' "database=$issuer.index" new_certs_dir=. rand_serial=yes default_md=default \
    default_crl_days=30 policy=any "${CRL_EXTENSIONS:+crl_extensions=crl}" '[any]' commonName=supplied \
    '[crl]' "${CRL_EXTENSIONS:-}" >"$issuer.cnf"
  openssl ca -batch -config "$issuer.cnf" -cert "$issuer.crt" -keyfile "$issuer.key" "$@"
}

# crl ISSUER [NAME...] revokes these certificates too, and replaces ISSUER.crl.
crl() {
  local issuer=$1 name
  shift
  for name in "$@"; do as_ca "$issuer" -revoke "$name.crt"; done
  as_ca "$issuer" -gencrl -out "$issuer.new"
  mv "$issuer.new" "$issuer.crl"
}
