import Configuration
import Model
import Posix
import State

/// An upload that is valid together with the files that stay. What depends on a node's own settings is not checked.
package struct ConfigurationProposal: Sendable {
    package let upload: ConfigurationUpload
    package let assembled: AssembledConfiguration

    package init(_ upload: ConfigurationUpload, reusing served: AssembledConfiguration?) throws(AdminError) {
        self.upload = upload
        let files = upload.resultingFiles
        guard files.contains(where: { $0.name == PartName.main }) else {
            throw .invalid(["a part needs a main file; apply a gateway file with listeners first"])
        }
        do throws(ConfigurationProblems) { assembled = try AssembledConfiguration(files, reusing: served) } catch {
            // A limited token must not see the text of the main file.
            let isUploaded = upload.names.contains(PartName.main)
            throw .invalid(isUploaded ? error.problems.map(\.description) : [Self.unreadableMainFile])
        }
        var problems = missingGrants(served)
        if problems.isEmpty {
            problems = assembled.failures.filter { changesMainFile || upload.names.contains($0.key) }
                .sorted { $0.key < $1.key }.flatMap { $0.value.problems.map(\.description) }
            problems += newGrantViolations(served)
        }
        if problems.isEmpty, !upload.files.isEmpty { problems = assembled.exceededLimits }
        guard problems.isEmpty else { throw .invalid(problems) }
    }

    private static let maxViolationsPerPart: Int = 100
    private static let unreadableMainFile =
        "this version of gwnode cannot read the main file; send the request to a node that runs the newest version"

    private var changesMainFile: Bool { upload.files.contains { $0.name == PartName.main } }

    private func missingGrants(_ served: AssembledConfiguration?) -> [String] {
        let granted = Set(assembled.main.loaded.value.partGrants.map(\.name))
        if upload.needsGrant {
            return upload.names.filter { !granted.contains($0) }.map {
                "the main file grants nothing to part \($0), so a limited token cannot change it; have it added to parts there"
            }
        }
        // Without its grant, a text that a limited token has written would be trusted like the main file.
        guard upload.current.count > 1, let main = upload.files.first(where: { $0.name == PartName.main }) else {
            return []
        }
        // This node may not serve the main file in force yet.
        let inForce = upload.current[PartName.main].flatMap {
            try? AssembledConfiguration(ConfigurationFile.stored([PartName.main: $0]), reusing: served)
        }
        let previous = (inForce ?? served)?.main.loaded.value.partGrants.map(\.name) ?? []
        let reviewed = upload.unchangedFiles.union(upload.names)
        return previous.filter { !granted.contains($0) && upload.current[$0] != nil && !reviewed.contains($0) }.map {
            "\(main.displayName): parts: without its grant, part \($0) could use everything; keep the grant, remove the "
                + "part, or apply the part together with this file"
        }
    }

    /// A part that exceeded its grant before must not block changes to the main file.
    private func newGrantViolations(_ served: AssembledConfiguration?) -> [String] {
        let exceeding = assembled.parts.filter { name, part in
            !part.loaded.grantViolations.isEmpty && (changesMainFile || upload.names.contains(name))
        }
        if exceeding.isEmpty { return [] }
        let current = ConfigurationFile.stored(upload.current)
        let inForce = current.isEmpty ? nil : try? AssembledConfiguration(current, reusing: served)
        return exceeding.sorted { $0.key < $1.key }.flatMap { name, part -> [String] in
            let known = Set(upload.names.contains(name) ? [] : inForce?.parts[name]?.loaded.grantViolations ?? [])
            let added = part.loaded.grantViolations.filter { violation in !known.contains(violation) }
            return added.prefix(Self.maxViolationsPerPart).map { violation in
                let problem = part.loaded.warnings.first {
                    $0.path == violation.path && $0.message == violation.message
                }
                return problem?.description ?? "part \(name): \(violation)"
            }
        }
    }

    /// The uploaded files with their parsed form.
    package var files: [(file: ConfigurationFile, loaded: LoadedConfiguration<GatewayConfiguration>)] {
        upload.files.compactMap { file in assembled[file.name].map { (file, $0.loaded) } }
    }

    /// Returns what an uploaded file defines itself, for checks that must not blame a part for the main file.
    package func ownSettings(of file: ConfigurationFile) -> GatewayConfiguration {
        if file.name == PartName.main { return assembled.main.loaded.value }
        return GatewayConfiguration(
            listeners: [], routes: assembled[file.name]?.loaded.value.routes ?? [],
            upstreams: assembled.upstreams(of: file.name))
    }

    package var warnings: [String] {
        files.flatMap { $0.loaded.warnings.map(\.description) + assembled.overlapWarnings(of: $0.file.name) }
            + warningsOfRestrictedParts
    }

    /// A main file can change what a stored part does, through the policies that it requires.
    private var warningsOfRestrictedParts: [String] {
        guard changesMainFile else { return [] }
        let restricted = assembled.main.loaded.value.partGrants.filter { grant in
            !grant.requiredPolicies.isEmpty && !upload.names.contains(grant.name)
                && assembled.parsedFiles.contains(grant.name)
        }
        return restricted.flatMap { assembled.parts[$0.name]?.loaded.warnings ?? [] }.map(\.description)
    }

    /// Compares the proposal with the files in force in `state`.
    package func difference(
        from state: ClusterState, reusing served: AssembledConfiguration?, router: any SampleRouter.Type,
        at time: WallTime
    )
        -> ConfigurationDifference
    {
        var next = state
        _ = next.apply(command(at: time))
        let files = ConfigurationFile.stored(state.sources)
        let current = files.isEmpty ? nil : (try? AssembledConfiguration(files, reusing: served)) ?? served
        var difference = ConfigurationDifference(
            Versions(current?.merged ?? .empty, assembled.merged), Versions(state, next), router: router)
        if let levelRequirement, levelRequirement.level > state.level, state.configuration != nil {
            difference.featureEndingWayBack = levelRequirement.feature
        }
        return difference
    }

    /// A setting in the uploaded files that the previous release cannot read.
    package var levelRequirement: FeatureLevelRequirement? {
        files.compactMap(\.loaded.levelRequirement).first { requirement in requirement.level > .ofPreviousRelease }
    }

    package func command(at time: WallTime) -> ClusterStateCommand {
        let main = files.first { $0.file.name == PartName.main }.map { file, loaded in
            ConfigurationChange(
                source: file.source, configuration: loaded.value, expectedRevision: upload.expectedRevision,
                author: upload.author, message: upload.message, at: time)
        }
        if var main, !upload.involvesParts {
            main.restoredRevision = upload.restoredRevision
            return .applyConfiguration(main)
        }
        let owners = main == nil ? upload.files.map(\.name) : [PartName.main] + assembled.parts.keys
        let backends = GatewayConfiguration(listeners: [], routes: [], upstreams: owners.flatMap(assembled.upstreams))
        let parts =
            upload.files.filter { $0.name != PartName.main }.map {
                ConfigurationFilesChange.Part(name: $0.name, source: $0.source)
            } + upload.removedParts.map { ConfigurationFilesChange.Part(name: $0, source: nil) }
        var change = ConfigurationFilesChange(
            main: main, parts: parts, backends: backends.backendKeys,
            expectedRevision: upload.expectedRevision ?? .none,
            author: upload.author, message: upload.message, at: time)
        change.restoredRevision = upload.restoredRevision
        return .applyFiles(change)
    }
}
