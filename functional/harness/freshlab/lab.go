package freshlab

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// Hosts is a lab of servers as a provider hands them over, and of their owner's laptop.
type Hosts struct {
	*cluster.Cluster
	// Servers run sshd, which is all that their ufw allows, and have nothing of ours.
	Servers []string
	// Laptop is one more machine. Its user ann is not root, but may log in to the servers as root.
	Laptop string
}

// asAnn runs a line of shell as the laptop's user.
var asAnn = []string{"setpriv", "--reuid=ann", "--regid=ann", "--clear-groups", "--reset-env", "sh", "-c", `cd && . ./.profile && eval "$1"`, "sh"}

// Boot boots the servers and the laptop. Until an archive is unpacked, ann has the
// client's programs without any package.
func Boot(t testing.TB, o lab.Options) *Hosts {
	t.Helper()
	needs.Program(t, "ssh", "openssh-client")
	sshd := needs.Built(t, "bin/sshd.tar", "bin/sshd.tar")
	o.Bare = true
	f := &Hosts{Cluster: cluster.Boot(t, cluster.Servers(o))}
	f.Servers = f.Running()
	var err error
	f.Laptop, err = f.Lab.Add(t.Context(), lab.Kind{Root: *cluster.System, CgroupV2: *cluster.V2})
	if err != nil {
		t.Fatal(err)
	}
	f.Must(f.Laptop, "sh", "-ec", "useradd --create-home --skel /dev/null --shell /bin/bash ann; touch /home/ann/.profile; chown ann /home/ann/.profile; rm /usr/bin/clusterd* /usr/bin/nsrun*")
	key := f.Type(`mkdir -m 700 .ssh && ssh-keygen -q -t ed25519 -N '' -f .ssh/servers && cat .ssh/servers.pub`)
	// The default key exchange takes a quarter of a second of CPU for each login.
	f.Write(".ssh/config", "IdentityFile ~/.ssh/servers\nIdentitiesOnly yes\nStrictHostKeyChecking yes\nKexAlgorithms curve25519-sha256\n")
	for _, m := range f.Servers {
		packaging.Clean(f.Cluster, m)
		f.Bring(m, "sshd.tar", sshd)
		f.Pipe(m, []byte(key), freshScript)
		f.Type("echo " + m + ",$(getent hosts " + m + " | cut -d' ' -f1) " + f.Must(m, "cat", "/etc/ssh/lab_key.pub") + " >>.ssh/known_hosts")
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

// Tries runs a line of shell as ann, in her home, and returns what came of it.
func (f *Hosts) Tries(line string) cluster.Result {
	f.Helper()
	return f.Feeds(nil, line)
}

// Feeds is Tries with something to read.
func (f *Hosts) Feeds(in []byte, line string) cluster.Result {
	f.Helper()
	var out, errs bytes.Buffer
	code, err := f.Lab.Shell(f.Context(), f.Laptop, append(asAnn, line), bytes.NewReader(in), &out, &errs)
	if err != nil {
		f.Fatalf("laptop$ %s: %v", line, err)
	}
	return cluster.Result{Stdout: out.String(), Stderr: errs.String(), Code: code}
}

// Type runs a line of shell as ann, which must succeed, and returns what it printed.
func (f *Hosts) Type(line string) string {
	f.Helper()
	r := f.Tries(line)
	if r.Code != 0 {
		f.Fatalf("laptop$ %s: %v", line, r)
	}
	return r.Stdout
}

// Write makes a file in ann's home.
func (f *Hosts) Write(name, text string) {
	f.Helper()
	if r := f.Feeds([]byte(text), "install -D -m 644 /dev/null "+name+" && cat >"+name); r.Code != 0 {
		f.Fatalf("write %s on the laptop: %v", name, r)
	}
}

// Give copies a file of the host into ann's home.
func (f *Hosts) Give(name, file string) {
	f.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		f.Fatal(err)
	}
	f.Write(name, string(content))
}

// Unpack unpacks an archive of the client into ~/client, which then has ann's only clusterctl.
func (f *Hosts) Unpack(archive string) {
	f.Helper()
	f.Must(f.Laptop, "sh", "-c", "rm -f /usr/bin/clusterctl*")
	f.Give("archive", archive)
	f.Type(`rm -rf client && mkdir client && tar -xf archive -C client --strip-components=1 && rm archive && echo 'PATH=$HOME/client:$PATH' >.profile`)
}

// NativeArchive packs the programs that were built, and returns the client's archive. Only its
// package has the given version. more are settings for make.
func NativeArchive(t testing.TB, version string, more ...string) string {
	t.Helper()
	needs.Built(t, "bin/nfpm", "bin/nfpm")
	dir := t.TempDir()
	cluster.RunHere(t, "make", append([]string{"-s", "native-archive", "COMPRESSION=zstd:1", "TO=" + dir, "VERSION=" +
		version}, more...)...)
	return filepath.Join(dir, "clusterctl_"+version+"_linux_"+runtime.GOARCH+".tar")
}

// ServeACME runs Pebble outside the machines, and returns the flags that name it for ingress enable.
// For Pebble, all names lead to target. ann gets the root of its certificates as acme-sites.pem.
func (f *Hosts) ServeACME(target string) (flags string) { return f.ServeACMEAt("10.77.0.1", target) }

// ServeACMEAt is ServeACME with the address at which the authority listens.
func (f *Hosts) ServeACMEAt(address, target string) (flags string) {
	f.Helper()
	server := pebble.Start(f, pebble.Options{Bin: cluster.Bin, Wrap: []string{"nsenter", "--net=" + f.Lab.Netns()},
		Address: address,
		Ports:   [3]int{14000, 8053, 8055}, RootsPort: 15000,
		Target: target, HTTPPort: 80, TLSPort: 443, Lifetime: 90 * 24 * time.Hour})
	f.Give("acme-server.pem", server.RootFile)
	f.Type("curl -sSf --retry 5 --retry-connrefused --cacert acme-server.pem -o acme-sites.pem " +
		"https://" + net.JoinHostPort(address, "15000") + "/roots/0")
	return "--acme " + server.Directory + " --acme-root /home/ann/acme-server.pem"
}
