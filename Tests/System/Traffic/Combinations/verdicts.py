"""Judges what a client has received. Where timing decides between several outcomes, each of them is right."""

import zlib

import brotli
import websocket
import zstandard
from backends import GRPC_CODES
from cases import BODY_LIMIT, ERROR_PAGE, grpc_message
from factors import FASTCGI_SOURCES, HTTP2_CLIENTS, HTTP2_SOURCES
from findings import OUTCOMES
from http2 import CANCEL, INTERNAL_ERROR

DECODING_ERRORS = (zlib.error, brotli.error, zstandard.ZstdError)
TIMEOUTS = ("total", "idle")
CANCELLED, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, INTERNAL, UNAVAILABLE, UNAUTHENTICATED = 1, 4, 8, 13, 14, 16
# gRPC libraries turn a reset stream into a status.
GRPC_RESETS = {f"RST_STREAM {CANCEL}": CANCELLED, f"RST_STREAM {INTERNAL_ERROR}": INTERNAL}


def judge(case, exchange):
    """Returns whether the response is a success."""
    if exchange.has_left:
        OUTCOMES["left"] += 1
        return False
    assert exchange.head.get("x-case", case.id) == case.id, "the response is that of another request"
    if exchange.is_main:
        check_repetitions(case)
    if exchange.request == "grpc":
        return judge_call(case, exchange)
    OUTCOMES["cut" if exchange.cut else exchange.status] += 1
    assert not exchange.cut or may_be_cut(case, exchange), f"the response ({exchange.status}) is cut: {exchange.cut}"
    if exchange.cut and not exchange.status:
        return False
    statuses = allowed_statuses(case, exchange)
    assert exchange.status in statuses, f"status {exchange.status}, not {sorted(statuses)}: {bytes(exchange.body[:80])}"
    if exchange.is_tunnel:
        check_websocket(case, exchange)
    elif exchange.status in (200, 206, 404):
        check_content(case, exchange)
    return exchange.status == 200 or exchange.is_tunnel


def check_repetitions(case):
    if case.request in ("POST", "grpc"):
        was_refused = case.retry == "dropped" and case.source in HTTP2_SOURCES
        is_allowed = was_refused or (case.request, case.retry) == ("grpc", "status")
        assert case.deliveries <= 1 + is_allowed, "a POST was repeated"
    is_never_hedged = case.request == "websocket" or case.source in FASTCGI_SOURCES
    # A cache that is asked for a part fetches the whole response with a second request.
    may_repeat = case.limit == "try" or case.was_cut or case.cache != "off"
    if case.retry == "hedge" and is_never_hedged and not may_repeat:
        assert case.attempts <= 1, "a request was hedged that cannot be canceled"


def may_be_cut(case, exchange):
    if exchange.is_main and case.was_cut:
        return True
    if case.limit in TIMEOUTS:
        return not exchange.is_tunnel
    # The gateway reads a refused upload only for a moment.
    return exchange.status >= 400 and not exchange.is_sent and case.client not in HTTP2_CLIENTS


def undisturbed_statuses(case, exchange):
    if exchange.has_body and case.source == "files":
        return {405}
    if exchange.is_main and case.answer == "early":
        return {422}
    if case.answer == "error-page":
        return {404}
    if exchange.request == "conditional":
        # The client may have the backend's ETag, and the cache that of the compressed response.
        may_differ = case.compression != "off" and (case.cache == "shared" or case.limit in TIMEOUTS)
        return {200, 304} if may_differ else {304}
    if exchange.request == "range":
        return {206} if case.content else {200, 416}
    return {101} if exchange.is_websocket and case.client not in HTTP2_CLIENTS else {200}


def allowed_statuses(case, exchange):
    statuses = undisturbed_statuses(case, exchange)
    if case.limit in TIMEOUTS:
        statuses |= {408, 504}
    if not exchange.is_main:
        return statuses
    # A 100 Continue counts as a part of the response.
    is_replayable = exchange.is_websocket or case.is_buffered or (case.is_kept and case.expect == "no")
    is_repeatable = is_replayable and case.request != "POST"
    # After a broken connection or a try's timeout, no other backend may be left.
    if case.retry == "status" and (not is_repeatable or "rough" in case.upstream or case.limit == "try"):
        statuses.add(503)
    if case.was_cut or (case.retry == "dropped" and not is_repeatable):
        statuses.add(502)
    if case.limit == "body" and exchange.has_body and len(case.sent) > BODY_LIMIT:
        statuses = statuses - {200, 404} | {413}
    if case.auth == "refused":
        statuses = statuses & {413, 504} | {401}
    return statuses


def allowed_grpc_codes(case, exchange):
    codes = {status: {code} for status, code in GRPC_CODES.items()} | {
        401: {UNAUTHENTICATED},
        408: {DEADLINE_EXCEEDED} if case.limit == "total" else {UNAVAILABLE, CANCELLED},
        413: {RESOURCE_EXHAUSTED},
        502: {INTERNAL, UNAVAILABLE},
        504: {DEADLINE_EXCEEDED if case.limit == "total" else UNAVAILABLE},
    }
    return set().union(*(codes[status] for status in allowed_statuses(case, exchange)))


def judge_call(case, exchange):
    if exchange.status:
        assert exchange.status == 200, f"a call gets the HTTP status {exchange.status}"
        assert exchange.head.get("content-type") == "application/grpc", "a call gets another content type"
        assert "content-encoding" not in exchange.head, "a call is compressed"
    trailers = exchange.peer.trailers or exchange.head
    code = GRPC_RESETS.get(exchange.cut) if exchange.cut else int(trailers.get("grpc-status", -1))
    OUTCOMES[f"grpc-{code}"] += 1
    codes = allowed_grpc_codes(case, exchange)
    assert code in codes, f"grpc-status {code}, not {sorted(codes)}: {exchange.cut or trailers.get('grpc-message')}"
    message = grpc_message(case.content)
    assert message.startswith(exchange.body), "wrong bytes"
    if code == 0:
        assert exchange.body == message, "a call that was cut looks complete"
        assert trailers.get("x-sum") == case.id, "the trailing metadata is missing"
    return code == 0


def check_websocket(case, exchange):
    OUTCOMES["websockets"] += 1
    if exchange.status == 101:
        accept = exchange.head.get("sec-websocket-accept")
        assert accept == websocket.accept_value(websocket.KEY), "wrong Sec-WebSocket-Accept"
    assert "content-encoding" not in exchange.head, "a WebSocket is compressed"
    frames = websocket.frame(websocket.BINARY, case.content) + websocket.SERVER_CLOSE
    assert frames.startswith(exchange.body), "wrong bytes"
    # The backend sends its close frame only after it has checked all of the client's bytes.
    assert case.was_cut or exchange.body == frames, f"a WebSocket ends after {len(exchange.body)} bytes"


def decode(coding, data):
    """Returns the content so far, and whether the compressed stream is complete."""
    if not coding:
        return data, True
    if coding == "br":
        decoder = brotli.Decompressor()
        return decoder.process(data), decoder.is_finished()
    decoder = zlib.decompressobj(31) if coding == "gzip" else zstandard.ZstdDecompressor().decompressobj()
    return decoder.decompress(data), decoder.eof and not decoder.unused_data


def check_content(case, exchange):
    head, status = exchange.head, exchange.status
    content = {200: case.content, 206: case.partial_content, 404: ERROR_PAGE}[status]
    if coding := head.get("content-encoding"):
        OUTCOMES["compressed"] += 1
        assert coding == case.compression, "wrong Content-Encoding"
        assert "accept-encoding" in head.get("vary", "").lower(), "a compressed response lacks Vary"
    assert status != 206 or head.get("content-range") == case.content_range, "wrong Content-Range"
    if exchange.request == "HEAD":
        assert coding or int(head.get("content-length", len(content))) == len(content), "HEAD has the wrong length"
        return
    body, is_whole = decode(coding, bytes(exchange.body))
    assert content.startswith(body), "wrong bytes"
    if exchange.cut:
        return
    assert is_whole, "a compressed response that was cut looks complete"
    assert len(body) == len(content), "a response that was cut looks complete"
    if case.compression != "off" and status == 200 and len(content) >= 1024 and case.client != "h1.0":
        assert coding, "the response is not compressed"
    if case.framing == "trailers" and case.client != "h1.0" and case.cache == "off" and status != 404:
        assert exchange.peer.trailers == {"x-sum": case.id}, "the response's trailers are missing"
    check_cache_status(case, exchange)


def check_cache_status(case, exchange):
    cache_status = exchange.head.get("cache-status", "")
    OUTCOMES["hits"] += "hit" in cache_status
    is_stored = case.cache == "warm" and len(case.content) < 500000 and case.framing in ("length", "chunked")
    may_be_lost = case.event in ("remove", "rename", "upgrade") or may_be_cut(case, exchange)
    if exchange.is_main and (exchange.request, exchange.status) == ("GET", 200) and is_stored and not may_be_lost:
        assert "hit" in cache_status, f"no hit: {cache_status}"
