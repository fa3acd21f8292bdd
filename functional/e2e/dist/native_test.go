package dist

import (
	"path/filepath"
	"runtime"
	"testing"
)

// TestNativeArchiveIsReproducible packs one small program, since compressing all takes long.
func TestNativeArchiveIsReproducible(t *testing.T) {
	const commit = "1706743800 0123456789ab" // it is February already for the stranger
	built := []string{"nfpm", "clusterd", "clusterctl", "clusterctl-compose", "nsrun-output"}
	args := []string{"native-archive", "VERSION=1.2.3", "BINARIES=nsrun-output", "FORMATS=deb rpm", "COMPRESSION=", "TO=result"}
	first, second := copySource(t, commit, built...), copySource(t, commit, built...)
	shell(t, first, `umask 002; chmod -R g+w .; make -s "$@"`, args...)
	makeAsStranger(t, second, "", args...)
	result := filepath.Join(second, "result")
	checkIdentical(t, filepath.Join(first, "result"), result)
	expect(t, second, "find bin -name 'new.*'", "")

	// Both builds ran on one day, so equal bytes don't show that the date is left out.
	client := unpack(t, filepath.Join(result, "clusterctl_1.2.3_linux_"+runtime.GOARCH+".tar"))
	for _, root := range []string{client, unpackServer(t, result, runtime.GOARCH)} {
		expect(t, root, `find . -type f -printf '%Ts\n' | sort -u`, "1706743800")
		expect(t, root, `grep -rh '^\.TH' --include='*.[17]' | grep -oE '"[A-Z][a-z]+ [0-9]{4}"' | sort -u`, `"Jan 2024"`)
	}
	expect(t, result, `rpm -qp --qf '%{BUILDTIME}\n[%{FILEMTIMES}\n]' *.rpm | sort -u`, "1706743800")
	shell(t, client, "./clusterctl --help")
}
