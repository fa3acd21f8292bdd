//test:lab its tests boot machines
//test:heavy they need an emulator
package guests

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

const bin = "../../../../bin"

var (
	inGuest = flag.String("in-guest", "", "a regular expression for the tests that run on the lab in the guest")
	minutes = flag.Int("minutes", 45, "how long one boot of a guest may last")
)

func TestKernelOfDebian12(t *testing.T) {
	onAMD64(t, needs.Built(t, bin+"/guests/bookworm", "bin/guests/bookworm"))
}

func TestKernelOfDebian13(t *testing.T) {
	onAMD64(t, needs.Built(t, bin+"/guests/trixie", "bin/guests/trixie"))
}

// TestKernelWireGuardUnderFaults runs TestOverlayNetwork, with all its faults, on three lab machines
// in the guest. On a host without WireGuard, that test sees only clusterd-tunnel.
func TestKernelWireGuardUnderFaults(t *testing.T) {
	needs.Program(t, "qemu-system-x86_64", "qemu-system-x86")
	needs.Built(t, bin+"/helpers/caller", "lab-helpers")
	boot(t, "overlay", needs.Built(t, bin+"/guests/bookworm", "bin/guests/bookworm"))
}

func TestKernelOfARM64(t *testing.T) {
	needs.Program(t, "qemu-system-aarch64", "qemu-system-arm")
	needs.Program(t, "cpio", "cpio")
	needs.Program(t, "kmod", "kmod")
	guest := needs.Built(t, bin+"/guests-arm64/bookworm", "bin/guests-arm64/bookworm")
	packages, _ := filepath.Glob(needs.Built(t, bin+"/packages", "arm64-package") + "/clusterd_*_arm64.deb")
	if len(packages) != 1 {
		t.Fatalf("want one package for arm64, found %v; run make arm64-package", packages)
	}
	boot(t, "arm64", guest, packages[0])
}

func onAMD64(t *testing.T, guest string) {
	needs.Program(t, "qemu-system-x86_64", "qemu-system-x86")
	needs.Built(t, bin+"/nfpm", "bin/nfpm")
	boot(t, "test", guest)
}

func boot(t *testing.T, args ...string) {
	needs.Lab(t, bin)
	cmd := exec.Command("../guest.sh", args...)
	cmd.Env = append(os.Environ(), "TESTS="+*inGuest, fmt.Sprint("MINUTES=", *minutes))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v: %s", err, regexp.MustCompile(`(?m)^(make: |--- FAIL).*`).FindAll(out, -1))
	}
	t.Logf("%s", out)
}
