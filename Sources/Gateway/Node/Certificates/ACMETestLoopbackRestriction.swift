import HTTP
import Posix
import TLS

/// Test harnesses restrict nodes to ACME servers on loopback, so that no test can reach a real CA, whatever its files say.
package enum ACMETestLoopbackRestriction {
    private static let variable = "GWNODE_ACME_LOOPBACK_ONLY"

    package static func check(_ directory: HTTPURL) throws(TLSError) {
        let isLoopback = directory.hostPort.numericAddress?.ip.isLoopback ?? (directory.hostPort.host == "localhost")
        if isLoopback || environmentVariable(variable) == nil { return }
        throw TLSError("\(directory) is not on loopback; unset \(variable) to use it")
    }
}
