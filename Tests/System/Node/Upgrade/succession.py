"""A request that outlasts several upgrades, as it may if an operator rolls back at once."""

import asyncio
import socket

from lab.checks import check

# The backend echoes the path, so the response is larger than the client's receive buffer.
PATH = "/" + "x" * 6000
# A worker without connections exits, so there must be enough of them to occupy both workers.
UPLOADS = 12


def begin_upload(cluster):
    """Returns a socket whose request lacks the one byte of its body."""
    client = socket.socket()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1024)
    client.settimeout(60)
    client.connect((cluster.vip, cluster.port))
    client.sendall(f"POST {PATH} HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n".encode())
    return client


def receives_whole_response(client):
    response = b""
    try:
        while not response.endswith(f"{PATH} 1".encode()):
            if not (data := client.recv(65536)):
                return False
            response += data
    except ConnectionResetError:
        return False
    return True


def serves_another_request(client):
    with client:
        try:
            client.sendall(f"POST {PATH} HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx".encode())
            return receives_whole_response(client)
        except (ConnectionError, TimeoutError):
            return False


async def succession(cluster):
    """Old processes hand over connections while their successors are draining, and after those have exited."""
    node, batches = await cluster.leader(), []
    for _ in range(4):
        batches.append([begin_upload(cluster) for _ in range(UPLOADS)])
        cluster.install(node)
        code, output = await cluster.upgrade(node)
        check(
            f"uploads stay in the old process: {output.splitlines()[-1]}",
            holds=code == 0 and f"{UPLOADS} finish" in output,
        )
    for count, process in enumerate([0, 2, 1, 3], start=1):

        async def has_exited(count=count):
            return cluster.count_in_log(node, "this one has finished its connections") >= count

        for client in batches[process]:
            client.sendall(b"x")
        await cluster.wait(has_exited, "the old process exits")
    clients = [client for batch in batches for client in batch]
    are_whole = [await asyncio.to_thread(receives_whole_response, client) for client in clients]
    check("responses that are still in the send queue survive the handover of their connections", holds=all(are_whole))
    served = sum([await asyncio.to_thread(serves_another_request, client) for client in clients])
    check(f"{served} of {len(clients)} connections continue in the newest process", holds=served == len(clients))
