import Admin
import Configuration
import Model
import Posix
import State

/// Parses the files of each new revision, and reports those that this node cannot use. Confined to the control thread.
package final class ServedConfigurationLoader {
    package static let minParseInterval = Nanoseconds.milliseconds(20)
    private static let minSaveInterval = Nanoseconds.seconds(1)
    private static let subjectPrefix = "part "

    private let node: NodeConfiguration
    private let dataPlane: DataPlaneState
    private let lastKnown: LastKnownConfiguration
    private var unsafeSettings: UnsafeSettingReporter
    /// The replicated files that were parsed last, whether or not they were valid, kept so that they are not parsed
    /// again. Their revision may never have been committed.
    private var seen: (main: CommittedConfiguration?, parts: ConfigurationParts) = (nil, ConfigurationParts())
    private var seenLevel: FeatureLevel = .released
    private var hasUngrantedChecks: Bool = false
    /// The earliest time for parsing the next revision, which limits the parsing work. In a rapid series of revisions
    /// some are skipped, but never the last one.
    private var nextParse = Instant.zero
    private var hasPendingParse = false
    /// The text of the current main file, if it has not been saved to disk yet. Rapid changes are coalesced, because
    /// each save costs an fsync that would delay the write-ahead log.
    private var unsavedSource: String?
    private var nextSave = Instant.zero

    package init(_ node: NodeConfiguration, _ dataPlane: DataPlaneState) {
        self.node = node
        self.dataPlane = dataPlane
        lastKnown = LastKnownConfiguration(dataDirectory: node.dataDirectory)
        unsafeSettings = UnsafeSettingReporter(node, dataPlane.vitals)
    }

    /// The time at which a postponed revision can be parsed.
    var nextDeadline: Instant { hasPendingParse ? nextParse : .distantFuture }

    var isSaveDue: Bool { Instant.now() >= nextSave }

    package func adopt(isUpgrading: Bool) { unsafeSettings.adopt(isUpgrading: isUpgrading) }

    /// Returns the configuration to serve if it has changed. Its revision is nil if it is the last known one.
    package func update(_ state: ClusterState, isAwaited: Bool = false) -> (
        configuration: GatewayConfiguration, revision: ConfigurationRevision?
    )? {
        let losesChecks: Bool = state.level != seenLevel && hasUngrantedChecks
        guard state.configuration != nil, state.configuration != seen.main || state.parts != seen.parts || losesChecks
        else {
            return nil
        }
        hasPendingParse = !isAwaited && Instant.now() < nextParse
        if hasPendingParse { return nil }
        seen = (state.configuration, state.parts)
        seenLevel = state.level
        nextParse = .now() + Self.minParseInterval
        var sources = state.sources
        do throws(ConfigurationProblems) {
            let files = try AssembledConfiguration(ConfigurationFile.stored(sources), reusing: dataPlane.files)
            if files.parsedFiles.first == PartName.main { unsavedSource = sources[PartName.main] }
            let author = state.lastAuthor
            Log.info(
                "config: revision \(state.revision) by \(author) is in force",
                [.event("configuration-applied"), .revision(state.revision.number), .author(author)])
            return (adopt(files), state.revision)
        } catch {
            Log.error(
                "config: this version of gwnode cannot read revision \(state.revision) and keeps "
                    + "serving the previous one: \(error)",
                [.event("configuration-refused"), .revision(state.revision.number), .error("\(error)")])
            guard dataPlane.files == nil, let previous = lastKnown.load() else { return nil }
            sources[PartName.main] = previous
            do throws(ConfigurationProblems) {
                return (adopt(try AssembledConfiguration(ConfigurationFile.stored(sources))), nil)
            } catch {
                Log.warning("config: cannot use the last known configuration: \(error)")
                return nil
            }
        }
    }

    /// Saves the main file to disk if it is unsaved.
    package func save() {
        guard let source = unsavedSource else { return }
        lastKnown.save(source)
        unsavedSource = nil
        nextSave = .now() + Self.minSaveInterval
    }

    private func adopt(_ files: AssembledConfiguration) -> GatewayConfiguration {
        for name in files.parsedFiles {
            guard let loaded = files[name]?.loaded else { continue }
            let conflicts =
                name == PartName.main ? node.conflicts(with: loaded.value) : node.refusedFileRoots(of: loaded.value)
            for finding in loaded.warnings.map(\.description) + conflicts + node.warnings(about: loaded.value) {
                Log.warning("config: \(finding)")
            }
        }
        let problems = files.failures.sorted { $0.key < $1.key }.map { name, failure in
            Log.error("config: cannot use part \(name): \(failure)", [.event("part-refused"), .name(name)])
            return ClusterProblem(
                Self.subjectPrefix + name, .outage,
                summary: "cannot use part \(name): \(failure.problems[0].descriptionWithinFile)",
                effect: files.parts[name] == nil
                    ? "its routes are missing on this node" : "this node serves its previous version",
                command: "gwnode config history --part \(name)", since: .now())
        }
        let violations = files.parts.compactMap { name, part in Self.problem(of: name, part.loaded.grantViolations) }
            .sorted { $0.subject < $1.subject }
        let lockOuts: [ClusterProblem] = ([PartName.main] + files.parts.keys.sorted()).compactMap { name in
            files[name]?.loaded.warnings.first(where: \.isLockOut).map { Self.problem(of: name, lockOut: $0) }
        }
        let displaced: [ClusterProblem] = Dictionary(grouping: files.displacedRoutes, by: \.part).values
            .map { routes in Self.problem(of: routes[0]) }.sorted { $0.subject < $1.subject }
        dataPlane.vitals.update {
            $0.problems.replace(Self.subjectPrefix, with: problems + violations + lockOuts + displaced)
        }
        unsafeSettings.adopt(files)
        dataPlane.withState { $0.files = files }
        hasUngrantedChecks = files.merged.upstreams.contains { $0.ungrantedCheck != nil }
        return files.merged.restoringUngrantedChecks(at: seenLevel)
    }

    private static func problem(of route: DisplacedRoute) -> ClusterProblem {
        ClusterProblem(
            "\(subjectPrefix)\(route.part) everyHost", .warning, summary: route.description,
            effect: "it gets none of these requests; \(DisplacedRoute.hint)",
            command: "gwnode config edit --part \(route.part)", since: .now())
    }

    private static func problem(of part: String, lockOut: ConfigurationProblem) -> ClusterProblem {
        ClusterProblem(
            "\(subjectPrefix)\(part) access", .degraded, summary: "part \(part): \(lockOut.descriptionWithinFile)",
            effect: "the route refuses these clients", command: "gwnode config edit --part \(part)", since: .now())
    }

    private static func problem(of part: String, _ violations: [GrantViolation]) -> ClusterProblem? {
        guard let worst = violations.first(where: \.affectsClients) ?? violations.first else { return nil }
        let others = violations.count > 1 ? " (and \(violations.count - 1) more)" : ""
        return ClusterProblem(
            "\(subjectPrefix)\(part) grant", worst.affectsClients ? .degraded : .warning,
            summary: "part \(part) exceeds its grant: \(worst)\(others)", effect: worst.effect,
            command: "gwnode config show --part \(part)", since: .now())
    }
}

extension ClusterState {
    fileprivate var lastAuthor: String {
        let part = parts.versions.values.lazy.compactMap(\.last).first { $0.revision == revision }
        return part?.author ?? configuration?.author ?? ""
    }
}
