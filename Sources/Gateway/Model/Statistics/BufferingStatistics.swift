/// The space that buffered bodies take on a node.
package struct BufferingStatistics: Equatable, Sendable {
    package var memoryBytes = 0
    package var diskBytes = 0
    package var files = 0

    package init() {}
}
