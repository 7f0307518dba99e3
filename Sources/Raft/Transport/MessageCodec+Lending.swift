import Posix

// These extensions encode the data for lending virtual addresses: the leader's `LoanGrantToFollower` in heartbeats and
// the follower's `LoanStatusReport` in heartbeat replies.

extension BinaryWriter {
    mutating func write(_ grant: LoanGrantToFollower?) {
        write(grant != nil)
        guard let grant else { return }
        write(grant.echo)
        write(grant.resources)
        write(grant.isLongGrant)
    }

    mutating func write(_ report: LoanStatusReport?) {
        write(report != nil)
        guard let report else { return }
        write(report.stamp)
        write(report.acceptsLoans)
        write(report.returned)
        write(report.settledGrant)
        write(report.wantsLongGrant)
    }

    private mutating func write(_ stamp: LoanReportTimestamp) {
        write(stamp.boot)
        write(stamp.sentAt.nanoseconds)
    }

    private mutating func write(_ resources: [LendableResourceID]) {
        write(UInt32(resources.count))
        for resource in resources {
            write(resource.high)
            write(resource.low)
        }
    }
}

extension BinaryReader {
    mutating func readGrant() throws(BinaryDecodingError) -> LoanGrantToFollower? {
        guard try readBool("grant") else { return nil }
        return LoanGrantToFollower(
            echo: try readBorrowerStamp(), resources: try readResources(), isLongGrant: try readBool("long grant"))
    }

    mutating func readBorrowerReport() throws(BinaryDecodingError) -> LoanStatusReport? {
        guard try readBool("borrower report") else { return nil }
        return LoanStatusReport(
            stamp: try readBorrowerStamp(), acceptsLoans: try readBool("willingness"), returned: try readResources(),
            settledGrant: try read(upTo: RaftCodingLimits.maxNumber, "a heartbeat round"),
            wantsLongGrant: try readBool("pause"))
    }

    private mutating func readBorrowerStamp() throws(BinaryDecodingError) -> LoanReportTimestamp {
        LoanReportTimestamp(
            boot: try read(UInt64.self),
            sentAt: Instant(nanoseconds: try read(upTo: RaftCodingLimits.maxNumber, "an instant")))
    }

    private mutating func readResources() throws(BinaryDecodingError) -> [LendableResourceID] {
        let count = Int(try read(UInt32.self))
        guard count <= RaftWireLimits.maxResources else {
            throw .unexpected(at: offset - 4, expected: "at most \(RaftWireLimits.maxResources) resources")
        }
        var resources: [LendableResourceID] = []
        for _ in 0..<count {
            resources.append(LendableResourceID(high: try read(UInt64.self), low: try read(UInt64.self)))
        }
        return resources
    }
}
