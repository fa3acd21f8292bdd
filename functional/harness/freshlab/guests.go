package freshlab

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// Emulated is how long anything may take on a guest, whose processor is emulated.
const Emulated = 10 * time.Minute

// guestSetup makes a guest the server that a provider hands over: ufw allows only ssh, and
// needrestart does not ask. It takes the server's name, hardware address and IP address.
const guestSetup = `#!/bin/sh -e
exec >/dev/ttyS1 2>&1
echo %[1]s >/etc/hostname
hostname %[1]s
printf '[Match]\nMACAddress=%[2]s\n[Network]\nAddress=%[3]s/24\nIPv6AcceptRA=no\n' >/etc/systemd/network/cable.network
printf '[Resolve]\nFallbackDNS=\n' >/etc/systemd/resolved.conf
ln -sf ../run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
echo '$nrconf{restart} = "a";' >/etc/needrestart/conf.d/automatic.conf
ufw allow 22/tcp
ufw --force enable
systemctl restart ssh systemd-resolved
modprobe virtio_net
udevadm trigger --action add --subsystem-match net
systemctl enable --now systemd-networkd
`

// ReplaceByGuests turns fresh servers off, and boots virtual machines with their names, addresses and
// keys instead. Each guest is a directory of guest.sh. Only ssh reaches it; see [Hosts.OnGuest].
func (f *Hosts) ReplaceByGuests(guests map[string]string) {
	f.Helper()
	for server, guest := range guests {
		f.bootGuest(server, guest)
	}
	for server := range guests {
		f.Eventually("the guest "+server+" accepts a login", Emulated, func() (string, bool) {
			r := f.Tries("ssh -o ConnectTimeout=20 root@" + server + " true")
			return r.String(), r.Code == 0
		})
	}
}

func (f *Hosts) bootGuest(server, guest string) {
	f.Helper()
	needs.Program(f, "qemu-system-x86_64", "qemu-system-x86")
	hardware := f.Must(server, "cat", "/sys/class/net/eth0/address")
	address := strings.Fields(f.Must(server, "getent", "hosts", server))[0]
	f.Pipe(server, fmt.Appendf(nil, guestSetup, server, hardware, address), `set -e
		install -D /dev/stdin /usr/local/bin/setup
		cd /
		find etc/hosts etc/nsrun etc/ssh/lab_key etc/ssh/sshd_config root/.ssh usr/local/bin/setup -type f |
			tar -c -f /var/guest.tar -T -`)
	files := filepath.Join(f.TempDir(), "guest.tar")
	cluster.RunHere(f, "cp", filepath.Join(f.Lab.Dir(server), "guest.tar"), files)
	f.Ctl("lab", "kill", server)

	tap := "guest-" + server
	f.Beside(fmt.Sprintf("ip tuntap add %s mode tap && ip link set %[1]s master lab0 up", tap))
	var output bytes.Buffer
	cmd := exec.Command("nsenter", "--net="+f.Lab.Netns(), "functional/e2e/kernel/guest.sh", "serve", guest, files)
	cmd.Env = append(os.Environ(), "TAP="+tap, "MAC="+hardware)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() {
		if f.Failed() {
			f.showGuestJournal(server)
		}
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) // it may have ended
		_ = cmd.Wait()                                      // the signal is its error
		if f.Failed() {
			f.Logf("the setup of %s:\n%s", server, &output)
		}
	})
}

// showGuestJournal is for a cleanup, where the test's own context has ended.
func (f *Hosts) showGuestJournal(server string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var out bytes.Buffer
	_, err := f.Lab.Shell(ctx, f.Laptop, append(asAnn, "ssh root@"+server+" journalctl -n 200"), nil, &out, &out)
	f.Logf("the journal of %s: %v\n%s", server, err, &out)
}

// OnGuest runs a script as root on a guest. The script must succeed.
func (f *Hosts) OnGuest(server, script string) string {
	f.Helper()
	r := f.Feeds([]byte("{\n"+script+"\n} </dev/null 2>&1"), "ssh root@"+server+" sh -e")
	if r.Code != 0 {
		f.Fatalf("on %s: %s: %v", server, script, r)
	}
	return strings.TrimSpace(r.Stdout)
}
