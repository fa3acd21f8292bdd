package replication

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

const filesUnit = `[Container]
Image=busybox
RunInit=yes
Exec=sleep infinity
Volume=files:/data
[X-Cluster]
Copies=%d
MaxLoss=1min
Prefer=hostname=m2
`

// The first files travel in a whole stream, and their changes in an incremental one.
const (
	firstFiles = `mkdir tree; head -c 3M /dev/urandom >tree/random; seq 100000 >text; truncate -s 64M sparse
		ln text hard; ln -s tree/random soft; mkfifo pipe; chown 70:70 text; chmod 2750 tree`
	changedFiles = `cp --reflink=always tree/random shared; fallocate -p -o 1M -l 1M tree/random
		echo end >>sparse; truncate -s 1000 text; mv tree moved; rm hard; fallocate -l 1M reserved`
	describeFiles = `find . -mindepth 1 -printf '%p %y %m %U:%G %n %l\n' | sort
		find . -type f -printf '%p %s %T@\n' -exec sha256sum {} + | sort`
)

// TestVolumeMovesToAnOlderKernel fills and changes a volume on Linux 6.12, and then reads it on 6.1.
//
//test:heavy it needs an emulator
func TestVolumeMovesToAnOlderKernel(t *testing.T) {
	older := needs.Built(t, "bin/guests/bookworm", "bin/guests/bookworm")
	newer := needs.Built(t, "bin/guests/trixie", "bin/guests/trixie")
	cluster.RunAlone(t)
	f := freshlab.Boot(t, lab.Options{Name: "kernels", Machines: 2})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.ReplaceByGuests(map[string]string{"m1": older, "m2": newer})
	for server, kernel := range map[string]string{"m1": "6.1.", "m2": "6.12."} {
		if got := f.OnGuest(server, "uname -r"); !strings.HasPrefix(got, kernel) {
			f.Fatalf("%s runs Linux %s, want %s", server, got, kernel)
		}
	}
	f.Answers(freshlab.MachineAdd+"root@m1 root@m2", 0)

	f.Write("files.container", fmt.Sprintf(filesUnit, 1))
	f.Type("clusterctl apply --yes --set files files.container")
	inFilesVolume(f, "m2", firstFiles)
	f.Write("files.container", fmt.Sprintf(filesUnit, 2))
	f.Type("clusterctl apply --yes --set files files.container")
	f.Eventually("m1 has a copy", freshlab.Emulated, func() (string, bool) {
		seen := f.Type("clusterctl volume list -o json")
		return seen, regexp.MustCompile(`"inSync": ?true`).MatchString(seen)
	})
	inFilesVolume(f, "m2", changedFiles)
	want := inFilesVolume(f, "m2", describeFiles)
	f.Type("clusterctl volume move files m1")
	if got := inFilesVolume(f, "m1", describeFiles); got != want {
		f.Errorf("m1 has:\n%s\nm2 had:\n%s", got, want)
	}
	f.Log(want)
}

// inFilesVolume runs a script as the container's root, but with the machine's programs: busybox can
// neither share extents nor punch holes.
func inFilesVolume(f *freshlab.Hosts, server, script string) string {
	f.Helper()
	return f.OnGuest(server, `pid=$(systemctl show --value -p MainPID files); cd /proc/$pid/root/data
nsenter --user --target $pid sh -e <<'EOF'
`+script+"\nEOF")
}
