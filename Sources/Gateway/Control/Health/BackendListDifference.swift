import Model

/// The elements to remove from one list of backends and to add to it in order to get another, found without hashing.
///
/// The result is minimal if the backends of each upstream are in ascending order, as discovered ones are. Otherwise an
/// unchanged element may be both removed and added.
struct BackendListDifference<Element> {
    private(set) var removed: [Element] = []
    private(set) var added: [Element] = []

    /// - Parameter isUnchanged: Compares two elements that have the same backend.
    init(
        from old: [Element], to new: [Element], backend: (Element) -> BackendKey,
        isUnchanged: (Element, Element) -> Bool
    ) {
        var (oldIndex, newIndex, upstream) = (0, 0, "")
        while oldIndex < old.count, newIndex < new.count {
            let (oldKey, newKey) = (backend(old[oldIndex]), backend(new[newIndex]))
            let isSameUpstream = oldKey.upstream == newKey.upstream
            if isSameUpstream { upstream = oldKey.upstream }
            if isSameUpstream, oldKey.address == newKey.address, isUnchanged(old[oldIndex], new[newIndex]) {
                (oldIndex, newIndex) = (oldIndex + 1, newIndex + 1)
            } else if isSameUpstream ? oldKey.address < newKey.address : oldKey.upstream == upstream {
                removed.append(old[oldIndex])
                oldIndex += 1
            } else {
                added.append(new[newIndex])
                newIndex += 1
            }
        }
        removed += old[oldIndex...]
        added += new[newIndex...]
    }
}
