/// The error code of an RST_STREAM or GOAWAY frame (RFC 9113 section 7).
public enum HTTP2ErrorCode: UInt32, Error {
    case noError, protocolError, internalError, flowControlError, settingsTimeout, streamClosed, frameSizeError
    case refusedStream, cancel, compressionError, connectError, enhanceYourCalm, inadequateSecurity, http11Required
}
