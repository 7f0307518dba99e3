// swift-tools-version: 6.2
import PackageDescription

// A newer compiler has new warnings, which must not keep users from building.
let warningsAsErrors: [SwiftSetting] = Context.environment["CI"] == nil ? [] : [.treatAllWarnings(as: .error)]

let strict: [SwiftSetting] =
    [
        .swiftLanguageMode(.v6),
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("MemberImportVisibility"),
    ] + warningsAsErrors

/// Modules off the request path are optimised for size, which takes less time to compile.
let controlPlane = strict + [.unsafeFlags(["-Osize"], .when(configuration: .release))]

/// The commands parse arguments, wait for a node and print, and a conversion runs once. Optimising them would keep one core busy
/// for minutes in every build.
let unoptimised = strict + [.unsafeFlags(["-Onone"], .when(configuration: .release))]

/// Tests are compiled without optimisation and in batches, which halves the time until they run. Batches are large because each
/// one parses all files of its module. Nothing imports a test module, so none is emitted separately, and `#expect` knows its line
/// without debug information. SwiftPM needs an index of the tests to link them, but not of what they import.
let test =
    strict + [
        .unsafeFlags(
            [
                "-Onone", "-no-whole-module-optimization", "-enable-batch-mode", "-driver-batch-size-limit", "200",
                "-no-emit-module-separately", "-Xfrontend", "-gnone", "-Xfrontend", "-disable-llvm-verify",
                "-index-ignore-system-modules", "-index-ignore-clang-modules",
            ], .when(configuration: .release))
    ]

/// A small module is compiled alongside larger ones, so a second batch would only repeat work.
let smallTest = test + [.unsafeFlags(["-driver-batch-count", "1"], .when(configuration: .release))]

/// The helpers that the gateway's tests share. They are imported with `@testable`, so they need no access modifiers.
let testKit = strict + [.unsafeFlags(["-Onone", "-enable-testing"], .when(configuration: .release))]

/// The product links the Swift and C++ runtimes statically, so that one file can be copied to a gateway machine. Only linking
/// differs from the tests, so both share all compiled code. No plugin needs our symbols, so none are exported. Relocations are
/// not packed, because loaders before glibc 2.36 cannot read packed ones.
let selfContained: [LinkerSetting] = [
    .unsafeFlags(
        [
            "-static-stdlib", "-l_FoundationCollections", "-l_FoundationCShims",
            "-L", "\(Context.packageDirectory)/packaging/linker", "-use-ld=lld", "-Xlinker", "--no-export-dynamic",
        ], .when(configuration: .release))
]

/// A module below `Sources/Gateway`.
///
/// - Parameter links: System libraries to link statically, because users' machines may lack the shared ones.
@MainActor func gateway(
    _ name: String, uses dependencies: [Target.Dependency], links libraries: [String] = [],
    settings: [SwiftSetting] = controlPlane
) -> Target {
    .target(
        name: name, dependencies: dependencies, path: "Sources/Gateway/\(name)", swiftSettings: settings,
        linkerSettings: libraries.map { .linkedLibrary(":lib\($0).a") })
}

let gatewayModules: [Target.Dependency] = ["HTTP", "Model", "Proxy", "Configuration", "State", "Control", "Admin"]

let simulations: [Target.Dependency] = ["Simulation", "FailoverSimulation", "UploadSimulation", "BackendSimulation"]

let gatewayTestSupport: [Target.Dependency] = [
    "AllocationCounter", "CCompression", "CLinux", "CNGHTTP2", "COpenSSL", "NameServer", "Ports", "Posix", "Raft",
    "TLS",
    "VirtualIP", "Waiting",
]

@MainActor func gatewayTests(
    _ name: String, uses others: [Target.Dependency] = [], settings: [SwiftSetting] = smallTest
) -> Target {
    .testTarget(
        name: "\(name)Tests", dependencies: gatewayModules + gatewayTestSupport + ["GatewayTestKit"] + others,
        path: "Tests/Unit/\(name)", swiftSettings: settings)
}

let package = Package(
    name: "gwnode",
    products: [
        .executable(name: "gwnode", targets: ["gwnode-main"])
    ],
    dependencies: [],
    targets: [
        .target(name: "CLinux"),
        .target(name: "Posix", dependencies: ["CLinux"], swiftSettings: strict),
        .systemLibrary(name: "COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CNGHTTP2", path: "Tests/Support/CNGHTTP2", providers: [.apt(["libnghttp2-dev"])]),
        .systemLibrary(name: "CCrypt", providers: [.apt(["libcrypt-dev"])]),
        .systemLibrary(name: "CYAML", providers: [.apt(["libyaml-dev"])]),
        .systemLibrary(
            name: "CCompression", providers: [.apt(["zlib1g-dev", "libbrotli-dev", "libzstd-dev"])]),
        .target(name: "Dashboard", exclude: ["dashboard.html", "scripts", "styles"]),
        .target(name: "TLS", dependencies: ["COpenSSL", "Posix"], swiftSettings: strict),
        .target(name: "Raft", dependencies: ["TLS", "Posix", "CLinux"], swiftSettings: strict),
        .target(
            name: "VirtualIPModel", dependencies: ["Raft", "Posix"], path: "Sources/VirtualIP/Model",
            swiftSettings: strict),
        .target(
            name: "VirtualIPConnections", dependencies: ["VirtualIPModel", "TLS", "Posix", "CLinux"],
            path: "Sources/VirtualIP/Connections", swiftSettings: strict),
        .target(
            name: "VirtualIP",
            dependencies: ["VirtualIPConnections", "VirtualIPModel", "Raft", "TLS", "Posix", "CLinux"],
            exclude: ["Connections", "Model"], swiftSettings: strict),
        gateway("HTTP", uses: ["COpenSSL", "Posix", "TLS"], settings: strict),
        gateway(
            "Model", uses: ["HTTP", "CCrypt", "COpenSSL", "Posix", "Raft", "TLS", "VirtualIPModel"], links: ["crypt"],
            settings: strict),
        gateway(
            "Proxy",
            uses: [
                "HTTP", "Model", "CCompression", "CLinux", "Posix", "Raft", "TLS", "VirtualIPConnections",
                "VirtualIPModel",
            ],
            links: ["z", "zstd", "brotlienc", "brotlidec", "brotlicommon"], settings: strict),
        gateway("Configuration", uses: ["HTTP", "Model", "Posix", "Raft", "TLS", "VirtualIPModel"]),
        gateway("State", uses: ["HTTP", "Model", "Posix", "Raft", "TLS", "VirtualIPModel"]),
        gateway("YAML", uses: ["Model", "CYAML"], links: ["yaml"]),
        gateway(
            "Control",
            uses: ["HTTP", "Model", "State", "YAML", "CLinux", "COpenSSL", "Posix", "Raft", "TLS", "VirtualIPModel"]),
        gateway(
            "Admin",
            uses: [
                "HTTP", "Model", "Configuration", "State", "CCompression", "CLinux", "Dashboard", "Posix", "Raft",
                "TLS", "VirtualIPConnections", "VirtualIPModel",
            ], links: ["z"]),
        gateway("Convert", uses: ["Configuration", "HTTP", "Model", "YAML", "Posix"], settings: unoptimised),
        gateway("Node", uses: gatewayModules + ["CLinux", "VirtualIP", "Raft", "TLS", "Posix"]),
        .target(
            name: "gwnode",
            dependencies: gatewayModules + ["Convert", "Node", "CLinux", "VirtualIP", "Raft", "TLS", "Posix"],
            exclude: ["Main"], swiftSettings: unoptimised),
        .executableTarget(
            name: "gwnode-main", dependencies: ["gwnode", "Node", "Posix"], path: "Sources/gwnode/Main",
            swiftSettings: strict, linkerSettings: selfContained),

        .target(
            name: "Simulation", dependencies: ["Raft", "Posix"], path: "Tests/Simulation/Raft", swiftSettings: strict),
        .target(
            name: "FailoverSimulation", dependencies: ["Simulation", "VirtualIP", "Raft", "Posix"],
            path: "Tests/Simulation/Failover",
            swiftSettings: strict),
        .target(
            name: "UploadSimulation", dependencies: ["Simulation", "HTTP", "Posix"],
            path: "Tests/Simulation/Uploads", swiftSettings: strict),
        .target(
            name: "BackendSimulation",
            dependencies: [
                "Simulation", "Admin", "Configuration", "Control", "HTTP", "Model", "Posix", "Proxy", "Raft", "State",
                "VirtualIPModel",
            ],
            path: "Tests/Simulation/Backends", swiftSettings: strict),
        .executableTarget(
            name: "soak", dependencies: simulations + ["Posix"], path: "Tests/Simulation/Soak",
            swiftSettings: strict),
        .target(name: "AllocationCounter", path: "Tests/Support/AllocationCounter"),
        .target(name: "Harness", path: "Tests/Support/Harness"),
        .target(name: "Waiting", dependencies: ["Posix"], path: "Tests/Support/Waiting", swiftSettings: strict),
        .target(
            name: "Nodes", dependencies: ["Posix", "Waiting"], path: "Tests/Support/Nodes", swiftSettings: unoptimised),
        .target(name: "Ports", dependencies: ["Posix"], path: "Tests/Support/Ports", swiftSettings: strict),
        .target(name: "Namespaces", dependencies: ["Posix"], path: "Tests/Support/Namespaces", swiftSettings: strict),
        .target(
            name: "NameServer", dependencies: ["CLinux", "Ports", "Posix"], path: "Tests/Support/NameServer",
            swiftSettings: strict),
        .executableTarget(
            name: "write-mutants", dependencies: ["Posix"], path: "Tests/Simulation/Mutants", exclude: ["Hunt"],
            swiftSettings: strict),
        .testTarget(
            name: "TLSTests", dependencies: ["COpenSSL", "TLS", "Posix"], path: "Tests/Unit/TLS",
            swiftSettings: smallTest),
        .testTarget(
            name: "PosixTests", dependencies: ["CLinux", "Posix"], path: "Tests/Unit/Posix", swiftSettings: smallTest),
        .target(
            name: "FuzzTargets",
            dependencies: [
                "HTTP", "Model", "Proxy", "Configuration", "Convert", "State", "Control", "COpenSSL", "Posix", "Raft",
                "TLS", "VirtualIP",
            ],
            path: "Tests/Fuzz/Targets", swiftSettings: strict),
        .testTarget(
            name: "FuzzTests", dependencies: ["FuzzTargets", "CCompression", "Configuration", "Model", "Posix"],
            path: "Tests/Fuzz/Replay",
            swiftSettings: smallTest),
        .executableTarget(
            name: "fuzz", dependencies: ["FuzzTargets", "Posix"], path: "Tests/Fuzz/Main", swiftSettings: strict,
            linkerSettings: [.unsafeFlags(["-sanitize=fuzzer", "-use-ld=lld"])]),
        .executableTarget(
            name: "forward-messages", dependencies: ["HTTP", "Posix"], path: "Tests/Fuzz/Differential",
            exclude: ["compare.py"], swiftSettings: strict),
        .executableTarget(
            name: "head-benchmark", dependencies: ["HTTP", "Posix"], path: "benchmarks/heads", exclude: ["run"],
            swiftSettings: strict),
        .testTarget(
            name: "RaftTests", dependencies: ["Simulation", "Raft", "TLS", "Ports", "Posix"],
            path: "Tests/Unit/Raft",
            swiftSettings: smallTest),
        .testTarget(
            name: "SimulationTests", dependencies: simulations + ["Posix", "Raft", "VirtualIP"],
            path: "Tests/Simulation/Suites",
            swiftSettings: smallTest),
        .testTarget(
            name: "VirtualIPTests",
            dependencies: ["CLinux", "Namespaces", "Posix", "Raft", "VirtualIP", "Waiting"],
            path: "Tests/Unit/VirtualIP",
            swiftSettings: smallTest),
        .testTarget(
            name: "GatewayTestKit", dependencies: gatewayModules + gatewayTestSupport, path: "Tests/Support/Kit",
            swiftSettings: testKit,
            linkerSettings: [
                .linkedLibrary(":libnghttp2.a"), .unsafeFlags(["-use-ld=lld"], .when(configuration: .release)),
            ]),
        gatewayTests("HTTP"),
        gatewayTests("Proxy", settings: test),
        gatewayTests("Configuration"),
        gatewayTests("State", uses: ["Node"]),
        gatewayTests("Control"),
        gatewayTests("Admin"),
        .testTarget(
            name: "ConvertTests", dependencies: ["Configuration", "Convert", "Model", "Proxy"],
            path: "Tests/Unit/Convert",
            swiftSettings: smallTest),
        .testTarget(
            name: "NodeTests", dependencies: gatewayModules + ["Node", "Ports", "Raft", "TLS", "Posix", "VirtualIP"],
            path: "Tests/Unit/Node",
            swiftSettings: smallTest),
        .testTarget(
            name: "gwnodeTests",
            dependencies: gatewayModules + ["CLinux", "gwnode", "Node", "VirtualIP", "Raft", "TLS", "Ports", "Posix"],
            path: "Tests/Unit/gwnode",
            swiftSettings: smallTest),
        .testTarget(
            name: "ClusterTests",
            dependencies: gatewayModules + [
                "CLinux", "Harness", "NameServer", "Nodes", "Raft", "TLS", "Ports", "Posix", "Waiting",
            ], path: "Tests/System/Cluster",
            swiftSettings: smallTest),
        .testTarget(
            name: "NetworkTests",
            dependencies: [
                "CLinux", "Model", "Harness", "Namespaces", "Nodes", "Ports", "Posix", "VirtualIP", "Waiting",
            ],
            path: "Tests/System/Failover/Network",
            swiftSettings: smallTest),
    ]
)
