import Model
import Posix

/// The byte that precedes a configuration's optional settings for virtual addresses. Below feature level 4, it is the
/// Boolean `spreadsAddresses`.
private enum AddressFlag {
    static let spreadsAddresses: UInt8 = 1
    static let hasPauseTolerance: UInt8 = 2
    static let hasRules: UInt8 = 4
}

extension BinaryWriter {
    mutating func write(spreadsAddresses: Bool, hasRules: Bool, pauseTolerance: Nanoseconds) {
        let hasTolerance = pauseTolerance != GatewayConfiguration.legacyPauseTolerance
        let flags: UInt8 = (spreadsAddresses ? AddressFlag.spreadsAddresses : 0) | (hasRules ? AddressFlag.hasRules : 0)
        write(hasTolerance ? flags | AddressFlag.hasPauseTolerance : flags)
        if hasTolerance { write(pauseTolerance.count) }
    }
}

extension BinaryReader {
    mutating func readAddressSettings() throws(BinaryDecodingError) -> (
        spreads: Bool, hasRules: Bool, pauseTolerance: Nanoseconds
    ) {
        let start = offset
        let flags = try read(UInt8.self)
        let known =
            AddressFlag.spreadsAddresses | (level >= .fourth ? AddressFlag.hasPauseTolerance | AddressFlag.hasRules : 0)
        guard flags & ~known == 0 else { throw .invalid(label: "spread", offset: start) }
        let (spreads, hasRules) = (flags & AddressFlag.spreadsAddresses != 0, flags & AddressFlag.hasRules != 0)
        if flags & AddressFlag.hasPauseTolerance == 0 {
            return (spreads, hasRules, GatewayConfiguration.legacyPauseTolerance)
        }
        let tolerance = Nanoseconds(try read(UInt64.self))
        guard tolerance <= GatewayConfiguration.maxPauseTolerance else {
            throw .invalid(label: "pause tolerance", offset: start)
        }
        return (spreads, hasRules, tolerance)
    }
}
