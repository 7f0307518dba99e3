# Compiles `Sources/Gateway/HTTP` and chosen other files into one module, outside the package, because the flags differ
# and the rest of the gateway is not needed. The empty modules HTTP and Model let those files' imports resolve.
# Source this file with the output folder as its argument.
compiled=$1
mkdir -p "$compiled/modules"
cat > "$compiled/modules/module.modulemap" <<MAP
module CLinux { header "$PWD/Sources/CLinux/include/CLinux.h" export * }
module COpenSSL { $(printf 'header "%s" ' "$PWD"/Sources/COpenSSL/*.h) link "crypto" export * }
module HTTP {}
module Model {}
MAP

swift_flags=(-swift-version 6 -wmo -parse-as-library -package-name gwnode -I "$compiled/modules"
    -Xcc "-fmodule-map-file=$compiled/modules/module.modulemap"
    -enable-upcoming-feature ExistentialAny -enable-upcoming-feature MemberImportVisibility)

# compile_posix FLAG…
compile_posix() {
    local source sources
    mapfile -t sources < <(find Sources/Posix -name '*.swift')
    for source in Sources/CLinux/*.c; do
        clang -O1 -g -I Sources/CLinux/include -c "$source" -o "$compiled/$(basename "$source").o"
    done
    swiftc "${swift_flags[@]}" "$@" -module-name Posix -emit-module \
        -emit-module-path "$compiled/modules/Posix.swiftmodule" -c "${sources[@]}" -o "$compiled/Posix.o"
}

# compile_tls FLAG…
compile_tls() {
    local sources
    mapfile -t sources < <(find Sources/TLS -name '*.swift')
    swiftc "${swift_flags[@]}" "$@" -module-name TLS -emit-module \
        -emit-module-path "$compiled/modules/TLS.swiftmodule" -c "${sources[@]}" -o "$compiled/TLS.o"
}

# compile_http NAME FLAG… FILE…
compile_http() {
    local name=$1 sources
    shift
    # The client of control threads needs more than parsers do.
    mapfile -t sources < <(find Sources/Gateway/HTTP -name '*.swift' -not -path '*/HTTP/Client/*')
    swiftc "${swift_flags[@]}" -module-name "$name" "$@" "${sources[@]}" -c -o "$compiled/$name.o"
}

# link_fuzzer OBJECT… LIBRARY…
link_fuzzer() {
    # Swift 6.3 instruments with trace-pc-guard, which its own libFuzzer refuses: coverage.c stands in for those two.
    clang -O1 -g -c Tests/Fuzz/coverage.c -o "$compiled/coverage.o"
    objcopy --weaken-symbol=__sanitizer_cov_trace_pc_guard --weaken-symbol=__sanitizer_cov_trace_pc_guard_init \
        "$(clang -print-resource-dir)/lib/linux/libclang_rt.fuzzer-$(uname -m).a" "$compiled/libfuzzer.a"
    swiftc -sanitize=address -use-ld=lld -o "$compiled/fuzz" "$@" "$compiled"/{Posix,coverage}.o "$compiled"/*.c.o \
        "$compiled/libfuzzer.a" -lstdc++
}

# fuzz_each SECONDS ARGUMENT… runs the targets that standard input names; {} in an argument is the target.
fuzz_each() {
    # Swift's own crash reporter can not read the sanitizer's shadow memory.
    SWIFT_BACKTRACE=enable=no xargs -P "${FUZZ_JOBS:-$(nproc)}" -I {} bash -o pipefail -c \
        'GWNODE_FUZZ_TARGET={} "$@" 2>&1 | sed "s/^/{}: /"' - "$compiled/fuzz" "$compiled/{}" "${@:2}" \
        -create_missing_dirs=1 -max_total_time="$1" -verbosity=0 -print_final_stats=1 \
        -artifact_prefix="$compiled/finding-{}-" || return 1
}
