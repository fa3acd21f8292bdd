package functional

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// fresh is a lab of servers as a provider hands them over, and of their owner's laptop.
type fresh struct {
	*cluster
	// servers run sshd, which is all that their ufw allows, and have nothing of ours.
	servers []string
	// laptop is one more machine. Its user ann is not root, but may log in to the servers as root.
	laptop string
}

// asAnn runs a line of shell as the laptop's user.
var asAnn = []string{"setpriv", "--reuid=ann", "--regid=ann", "--clear-groups", "--reset-env", "sh", "-c", `cd && . ./.profile && eval "$1"`, "sh"}

// freshServers boots the servers and the laptop. Until an archive is unpacked, ann has the
// client's programs without any package.
func freshServers(t testing.TB, o lab.Options) *fresh {
	t.Helper()
	needs.Program(t, "ssh", "openssh-client")
	sshd := needs.Built(t, "../bin/sshd.tar", "bin/sshd.tar")
	o.Bare = true
	f := &fresh{cluster: ownCluster(t, servers(o))}
	f.servers = f.running()
	var err error
	if f.laptop, err = f.lab.Add(t.Context(), lab.Kind{Root: *system, CgroupV2: *v2}); err != nil {
		t.Fatal(err)
	}
	f.must(f.laptop, "sh", "-ec", "useradd --create-home --skel /dev/null --shell /bin/bash ann; touch /home/ann/.profile; chown ann /home/ann/.profile; rm /usr/bin/clusterd* /usr/bin/nsrun*")
	key := f.types(`mkdir -m 700 .ssh && ssh-keygen -q -t ed25519 -N '' -f .ssh/servers && cat .ssh/servers.pub`)
	// The default key exchange takes a quarter of a second of CPU for each login.
	f.write(".ssh/config", "IdentityFile ~/.ssh/servers\nIdentitiesOnly yes\nStrictHostKeyChecking yes\nKexAlgorithms curve25519-sha256\n")
	for _, m := range f.servers {
		f.clean(m)
		f.bring(m, "sshd.tar", sshd)
		f.pipe(m, []byte(key), freshScript)
		f.types("echo " + m + ",$(getent hosts " + m + " | cut -d' ' -f1) " + f.must(m, "cat", "/etc/ssh/lab_key.pub") + " >>.ssh/known_hosts")
	}
	return f
}

// freshScript removes the rest of what the lab has brought, except the way to its image registry,
// and lets root log in with the key on its input. apt gets no sources: the lab reaches none.
const freshScript = `set -e; umask 022
install -d -m 700 /root/.ssh; cat >/root/.ssh/authorized_keys
rm -f /usr/bin/clusterd* /usr/lib/firewalld/*/clusterd* /etc/ufw/applications.d/clusterd* /etc/apt/sources.list /etc/apt/sources.list.d/*
[ ! -L /usr/bin/docker ] || rm /usr/bin/docker /usr/lib/systemd/system/docker.* /usr/lib/systemd/system/podman.*
mkdir -p /var/lib/apt/lists/partial /var/cache/apt/archives/partial /var/log/apt
if systemctl --quiet is-active ufw; then
	install -m 640 /usr/share/ufw/iptables/user*.rules /etc/ufw/
	iptables -F ufw-user-input; ip6tables -F ufw6-user-input
	ufw allow 22/tcp
elif systemctl --quiet is-active firewalld; then
	sed -i /clusterd/d /etc/firewalld/zones/*.xml
	firewall-cmd --reload
fi
tar -xf /root/sshd.tar -C / --skip-old-files; rm /root/sshd.tar
id sshd || useradd --system sshd
usermod -p '*' root
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/lab_key
printf '%s\n' 'HostKey /etc/ssh/lab_key' 'PasswordAuthentication no' 'Subsystem sftp internal-sftp' >/etc/ssh/sshd_config
printf '%s\n' '[Service]' Type=notify 'ExecStart=/usr/sbin/sshd -D' KillMode=process RuntimeDirectory=sshd '[Install]' WantedBy=multi-user.target >/etc/systemd/system/ssh.service
systemctl --quiet enable --now ssh.service`

// tries runs a line of shell as ann, in her home, and returns what came of it.
func (f *fresh) tries(line string) result {
	f.Helper()
	return f.feeds(nil, line)
}

// feeds is tries with something to read.
func (f *fresh) feeds(in []byte, line string) result {
	f.Helper()
	var out, errs bytes.Buffer
	code, err := f.lab.Shell(f.Context(), f.laptop, append(asAnn, line), bytes.NewReader(in), &out, &errs)
	if err != nil {
		f.Fatalf("laptop$ %s: %v", line, err)
	}
	return result{out.String(), errs.String(), code}
}

// types runs a line of shell as ann, which must succeed, and returns what it printed.
func (f *fresh) types(line string) string {
	f.Helper()
	r := f.tries(line)
	if r.code != 0 {
		f.Fatalf("laptop$ %s: %v", line, r)
	}
	return r.stdout
}

// write makes a file in ann's home.
func (f *fresh) write(name, text string) {
	f.Helper()
	if r := f.feeds([]byte(text), "install -D -m 644 /dev/null "+name+" && cat >"+name); r.code != 0 {
		f.Fatalf("write %s on the laptop: %v", name, r)
	}
}

// give copies a file of the host into ann's home.
func (f *fresh) give(name, file string) {
	f.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		f.Fatal(err)
	}
	f.write(name, string(content))
}

// unpack unpacks an archive of the client into ~/client, which then has ann's only clusterctl.
func (f *fresh) unpack(archive string) {
	f.Helper()
	f.must(f.laptop, "sh", "-c", "rm -f /usr/bin/clusterctl*")
	f.give("archive", archive)
	f.types(`rm -rf client && mkdir client && tar -xf archive -C client --strip-components=1 && rm archive && echo 'PATH=$HOME/client:$PATH' >.profile`)
}

// nativeArchive packs the programs that were built, and returns the client's archive. Only its
// package has the given version. more are settings for make.
func nativeArchive(t testing.TB, version string, more ...string) string {
	t.Helper()
	needs.Built(t, "../bin/nfpm", "bin/nfpm")
	dir := t.TempDir()
	runHere(t, "make", append([]string{"-s", "-C", "..", "native-archive", "COMPRESSION=zstd:1", "TO=" + dir, "VERSION=" + version}, more...)...)
	return filepath.Join(dir, "clusterctl_"+version+"_linux_"+runtime.GOARCH+".tar")
}

// serveACME runs Pebble outside the machines, and returns the flags that name it for ingress enable.
// For Pebble, all names lead to target. ann gets the root of its certificates as acme-sites.pem.
func (f *fresh) serveACME(target string) (flags string) { return f.serveACMEAt("10.77.0.1", target) }

func (f *fresh) serveACMEAt(address, target string) (flags string) {
	f.Helper()
	server := pebble.Start(f, pebble.Options{Bin: bin, Wrap: []string{"nsenter", "--net=" + f.lab.Netns()},
		Address: address,
		Ports:   [3]int{14000, 8053, 8055}, RootsPort: 15000,
		Target: target, HTTPPort: 80, TLSPort: 443, Lifetime: 90 * 24 * time.Hour})
	f.give("acme-server.pem", server.RootFile)
	f.types("curl -sSf --retry 5 --retry-connrefused --cacert acme-server.pem -o acme-sites.pem " +
		"https://" + net.JoinHostPort(address, "15000") + "/roots/0")
	return "--acme " + server.Directory + " --acme-root /home/ann/acme-server.pem"
}
