/// The alerts that the record layer sends (RFC 8446, section 6, and RFC 5246, section 7.2).
public enum TLSAlert: UInt8, Error, BitwiseCopyable {
    case closeNotify = 0
    case unexpectedMessage = 10
    case badRecordMAC = 20
    case recordOverflow = 22
    case illegalParameter = 47
    case decodeError = 50
    case protocolVersion = 70
    case internalError = 80
    case noRenegotiation = 100

    static var warningLevel: UInt8 { 1 }
    static var fatalLevel: UInt8 { 2 }
    static var userCanceled: UInt8 { 90 }

    var isFatal: Bool { self != .closeNotify && self != .noRenegotiation }
}
