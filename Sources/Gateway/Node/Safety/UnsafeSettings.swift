import Admin
import Configuration
import Model
import Proxy

extension LoadedConfiguration where Value == GatewayConfiguration {
    /// Returns all unsafe settings of the file that was read from `text`.
    ///
    /// - Parameter node: The node that would serve the file, if it is known.
    package func unsafeSettings(in text: String, file: String, on node: NodeConfiguration?) -> [UnsafeSetting] {
        let evaded: [UnsafeSetting.Finding] = value.evadedAccessRules.map { rule in
            UnsafeSetting.Finding(
                in: "routes", at: rule.route, rule.message, hint: rule.hint, unlessSet: rule.confirmingKey)
        }
        let exposed: [UnsafeSetting.Finding] =
            node.map { node in node.exposedListeners(in: value) + node.exposedAdminRoutes(in: value) } ?? []
        return unsafeSettings + UnsafeSetting.locating(evaded + exposed, in: text, file: file)
    }
}

extension AssembledConfiguration {
    func unsafeSettings(of name: String, shownAs displayName: String = "", on node: NodeConfiguration?)
        -> [UnsafeSetting]
    {
        self[name].map { file in file.loaded.unsafeSettings(in: file.source, file: displayName, on: node) } ?? []
    }
}

extension ConfigurationProposal {
    /// Returns the unsafe settings that refuse this change, and those that it merely keeps or restores.
    package func unsafeSettings(reusing served: AssembledConfiguration?, on node: NodeConfiguration?) -> (
        added: [ConfigurationProblem], kept: [ConfigurationProblem]
    ) {
        // The main file can make a stored part unsafe, but no part can do that to another file.
        let changed: [ConfigurationFile] = upload.names.contains(PartName.main) ? upload.resultingFiles : upload.files
        let found: [(name: String, settings: [UnsafeSetting])] = changed.map { file in
            (file.name, assembled.unsafeSettings(of: file.name, shownAs: file.displayName, on: node))
        }
        let all: [UnsafeSetting] = found.flatMap(\.settings)
        let isRollback: Bool = !upload.files.contains(where: \.isNew)
        if all.isEmpty || isRollback { return ([], all.problems) }
        let current: [ConfigurationFile] = ConfigurationFile.stored(upload.current)
        let inForce: AssembledConfiguration? =
            current.isEmpty ? served : try? AssembledConfiguration(current, reusing: served)
        let added: [UnsafeSetting] = found.filter { !$0.settings.isEmpty }.flatMap { name, settings in
            settings.added(since: inForce?.unsafeSettings(of: name, on: node) ?? [])
        }
        return (added.problems, all.added(since: added).problems)
    }
}
