"""A server certificate that expires at a given second."""

import time

from .node import Node


def issue(node: Node, expiry: float) -> None:
    """Writes `ca.crt` and the service's certificate. Only `openssl ca` can set an exact end."""
    directory = node.directory
    (directory / "index").touch()
    (directory / "ca.cnf").write_text(f"""
        [ca]
        default_ca = drill
        [drill]
        database = {directory}/index
        new_certs_dir = {directory}
        certificate = {directory}/ca.crt
        private_key = {directory}/ca.key
        rand_serial = yes
        default_md = sha256
        policy = policy
        x509_extensions = server
        [policy]
        commonName = supplied
        [server]
        subjectAltName = IP:127.0.0.1
    """)
    request = ["openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    ca_key, key = directory / "ca.key", directory / "server.key"
    node.fleet.run(
        *request, "-x509", "-days", "365", "-subj", "/CN=CA", "-keyout", ca_key, "-out", directory / "ca.crt"
    )
    node.fleet.run(*request, "-subj", f"/CN={node.service.name}", "-keyout", key, "-out", directory / "server.csr")
    start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(it)) for it in (expiry - 90 * 86400, expiry))
    sign = ["openssl", "ca", "-batch", "-notext", "-startdate", start, "-enddate", end]
    certificate = node.fleet.run(*sign, "-config", directory / "ca.cnf", "-in", directory / "server.csr")
    (directory / "server.pem").write_text(certificate + key.read_text())
