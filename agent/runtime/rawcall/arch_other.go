//go:build !386 && !amd64 && !arm && !arm64 && !loong64 && !ppc64le && !riscv64 && !s390x

package rawcall

// See doc.go for what another processor needs.
const _ = containersDoNotRunOnThisProcessor
