"""Configures HAProxy for the mix of clients."""

from lab.mix import messages
from lab.mix.driver import Mix
from lab.network import CLIENT


def mix_sections(mix: Mix) -> str:
    certificate = mix.certificate.bundle()
    return f"""frontend web
 bind :{messages.HTTP_PORT}
 bind :{messages.HTTPS_PORT} ssl crt {certificate} alpn h2,http/1.1
 bind :{messages.PROXY_PORT} accept-proxy ssl crt {certificate}
 use_backend grpc if {{ path_beg /{messages.GRPC_SERVICE} }}
 default_backend http
backend http
 server b {CLIENT}:{messages.HTTP_BACKEND}
backend grpc
 server b {CLIENT}:{messages.GRPC_BACKEND} proto h2
listen tcp
 mode tcp
 bind :{messages.TCP_PORT}
 bind :{messages.VIRTUAL_TCP_PORTS[4]}
 server b {CLIENT}:{messages.TCP_BACKEND}
"""
