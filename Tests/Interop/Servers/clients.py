"""Clients that send a request exactly as it is spelled. Ordinary ones would normalize it."""

import http.client
import socket
from typing import NamedTuple

from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import ConnectionTerminated, ResponseReceived, StreamReset

TIMEOUT = 60


class Request(NamedTuple):
    method: str = "GET"
    host: str = "www.test"
    path: str = "/"


class Response(NamedTuple):
    """The status is 0 for a stream that was reset."""

    status: int
    headers: dict[str, str]


def send_head(port: int, head: str) -> Response:
    with socket.create_connection(("127.0.0.1", port), TIMEOUT) as connection:
        connection.sendall(f"{head}\r\nConnection: close\r\n\r\n".encode())
        with http.client.HTTPResponse(connection) as response:
            response.begin()
            return Response(response.status, {name.lower(): value for name, value in response.getheaders()})


def http1(port: int, request: Request) -> Response:
    return send_head(port, f"{request.method} {request.path} HTTP/1.1\r\nHost: {request.host}")


def absolute_form(port: int, request: Request) -> Response:
    return send_head(port, f"{request.method} http://{request.host}{request.path} HTTP/1.1\r\nHost: www.test")


def http2(port: int, request: Request) -> Response:
    session = H2Connection(H2Configuration(validate_outbound_headers=False, normalize_outbound_headers=False))
    session.initiate_connection()
    head = {":method": request.method, ":scheme": "http", ":authority": request.host, ":path": request.path}
    session.send_headers(1, list(head.items()), end_stream=True)
    with socket.create_connection(("127.0.0.1", port), TIMEOUT) as connection:
        connection.sendall(session.data_to_send())
        while data := connection.recv(65536):
            for event in session.receive_data(data):
                if isinstance(event, ResponseReceived):
                    headers = {name.decode(): value.decode("latin-1") for name, value in event.headers}
                    return Response(int(headers[":status"]), headers)
                if isinstance(event, StreamReset | ConnectionTerminated):
                    return Response(0, {})
    raise ConnectionError(f"no response to {request}")


CLIENTS = {"HTTP/1.1": http1, "absolute-form": absolute_form, "HTTP/2": http2}
