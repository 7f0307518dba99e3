/// An operator's instruction, which lasts until a majority returns.
package enum LoneHolderOrder: Equatable, Sendable {
    case hold, release
}
