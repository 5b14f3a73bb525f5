"""kazoo over TLS, with and without a certificate: the subject is the identity that ACLs name."""

import sys

from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import make_acl

plain, port, made = sys.argv[1:]


def connect(name):
    files = {"keyfile": f"{made}/{name}.key", "certfile": f"{made}/{name}.crt"} if name else {}
    seconds = 30 if name else 5
    client = KazooClient(
        hosts=f"localhost:{port}", use_ssl=True, ca=f"{made}/ca.pem", verify_certs=True, timeout=seconds, **files
    )
    client.start(timeout=seconds)
    return client


anna = connect("client")
anna.create("/anna", b"x" * 300_000, acl=[make_acl("auth", "", all=True)])
(acl,) = anna.get_acls("/anna")[0]
assert (acl.id.scheme, acl.id.id) == ("x509", "CN=anna,OU=R\\+D,O=Example\\, Inc."), acl
assert anna.get("/anna")[0] == b"x" * 300_000

other = connect("elsewhere")
try:
    other.get("/anna")
    raise AssertionError("another certificate reads what is anna's")
except NoAuthError:
    pass

anonymous = KazooClient(hosts=plain)
anonymous.start()
try:
    anonymous.set("/anna", b"")
    raise AssertionError("a client without TLS writes what is anna's")
except NoAuthError:
    pass

try:
    connect(None)
    raise AssertionError("a client without a certificate is let in")
except KazooTimeoutError:
    pass

for client in (anna, other, anonymous):
    client.stop()
print("ok")
