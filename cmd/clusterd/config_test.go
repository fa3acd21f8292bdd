package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestConfigPrecedence(t *testing.T) {
	path := writeFiles(t, map[string]string{
		"clusterd.conf":               "[Clusterd]\nAPIPort=1001\nGatePort=1002\nPeerPort=1003\nMetadata=region=eu\n",
		"clusterd.conf.d/10-own.conf": "[Clusterd]\nGatePort=2002\nMetadata=disk=ssd\n",
	})
	t.Setenv("CLUSTERD_PEER_PORT", "3003")
	var stdout, stderr bytes.Buffer
	code := run([]string{"--config", path, "--check-config", "--gossip-port", "4004"}, &stdout, &stderr)
	if code != 0 {
		t.Fatalf("exit %d: %s", code, stderr.String())
	}
	for _, want := range []string{
		"# " + path + ":2\nAPIPort=1001",
		"# " + path + ".d/10-own.conf:2\nGatePort=2002",
		"# environment CLUSTERD_PEER_PORT\nPeerPort=3003",
		"# flag --gossip-port\nGossipPort=4004",
		"Metadata=disk=ssd region=eu",
		"# default\nMachineLease=5s",
	} {
		if !strings.Contains(stdout.String(), want+"\n") {
			t.Errorf("the configuration lacks %q:\n%s", want, stdout.String())
		}
	}
}

// What --check-config prints is a configuration file of the same meaning.
func TestConfigPrintsWhatItReads(t *testing.T) {
	var first, second, stderr bytes.Buffer
	if code := run([]string{"--config", writeFiles(t, map[string]string{"clusterd.conf": ""}), "--check-config"}, &first, &stderr); code != 0 {
		t.Fatalf("exit %d: %s", code, stderr.String())
	}
	path := writeFiles(t, map[string]string{"clusterd.conf": first.String()})
	if code := run([]string{"--config", path, "--check-config"}, &second, &stderr); code != 0 {
		t.Fatalf("exit %d: %s", code, stderr.String())
	}
	if a, b := values(first.String()), values(second.String()); a != b {
		t.Errorf("read back:\n%s\nwant:\n%s", b, a)
	}
}

// KeyPrefix= can be corrected until the cluster has begun. Then its records are where
// they are: a user who sets another is told, and --check-config doesn't pretend.
func TestKeyPrefix(t *testing.T) {
	for _, c := range []struct {
		name, file string
		begun      bool
		want, told string
	}{
		{"corrected in time", "KeyPrefix=/new/", false, "/new/", ""},
		{"too late", "KeyPrefix=/new/", true, "/old/", "clusterd.conf:2: KeyPrefix=/new/ is ignored: "},
		{"the same", "KeyPrefix=/old/", true, "/old/", ""},
		{"given to init only", "", false, "/old/", ""},
		{"told by the cluster that was joined", "", true, "/old/", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			must(t, identity.Write(dir, &identity.Identity{KeyPrefix: "/old/", Bootstrap: !c.begun}))
			path := writeFiles(t, map[string]string{"clusterd.conf": "[Clusterd]\n" + c.file + "\n"})
			var stdout, stderr bytes.Buffer
			if code := run([]string{"--config", path, "--data-dir", dir, "--check-config"}, &stdout, &stderr); code != 0 {
				t.Errorf("exit %d", code)
			}
			if !strings.Contains(stdout.String(), "\nKeyPrefix="+c.want+"\n") {
				t.Errorf("want KeyPrefix=%s in:\n%s", c.want, stdout.String())
			}
			if got := stderr.String(); !strings.Contains(got, c.told) || (got == "") != (c.told == "") {
				t.Errorf("stderr is %q, want %q in it", got, c.told)
			}
		})
	}
}

// What fleet's configuration had in one line are several keys here, too.
func TestMetadata(t *testing.T) {
	for _, c := range []struct{ file, environment, want string }{
		{"region=us-west,az=us-west-1", "", "az=us-west-1 region=us-west"},
		{`"region=us-west,az=us-west-1"`, "", "az=us-west-1 region=us-west"},
		{"region=eu disks=ssd,hdd", "", "disks=ssd,hdd region=eu"},
		{"region=eu\nMetadata=disk=ssd", "", "disk=ssd region=eu"},
		{"region=eu disk=ssd", "rack=7", "rack=7"},
	} {
		if c.environment != "" {
			t.Setenv("CLUSTERD_METADATA", c.environment)
		}
		var stdout, stderr bytes.Buffer
		path := writeFiles(t, map[string]string{"clusterd.conf": "[Clusterd]\nMetadata=" + c.file + "\n"})
		if code := run([]string{"--config", path, "--check-config"}, &stdout, &stderr); code != 0 || !strings.Contains(stdout.String(), "\nMetadata="+c.want+"\n") {
			t.Errorf("Metadata=%s, environment %q: want %s; exit %d: %s%s", c.file, c.environment, c.want, code, stdout.String(), stderr.String())
		}
	}
}

func values(config string) string {
	var out []string
	for line := range strings.Lines(config) {
		if !strings.HasPrefix(line, "#") {
			out = append(out, line)
		}
	}
	return strings.Join(out, "")
}

func TestConfigErrors(t *testing.T) {
	for _, c := range []struct{ name, file, want string }{
		{"an unknown key is named with its line", "[Clusterd]\nApiPort=1\n", "pin:is-unknown clusterd.conf:2 ApiPort="},
		{"an unknown key without a value", "[Clusterd]\nSocketGrup=\n", "pin:is-unknown-2 clusterd.conf:2 SocketGrup="},
		{"a setting without a section", "APIPort=1\n", "pin:put-header-such [Clusterd]"},
		{"an endless duration", "[Clusterd]\nAwayLimit=infinity\n", "pin:too-long AwayLimit= infinity"},
		{"an unknown section is named", "[Cluster]\nAPIPort=1\n", "pin:section-is-unknown clusterd.conf:2 [Cluster]"},
		{"a port out of range", "[Clusterd]\nAPIPort=70000\n", "pin:not-port APIPort= 70000"},
		{"a number of members that can't be", "[Clusterd]\nMembers=2\n", "pin:not-or Members= 2 1 3 5"},
		{"metadata that is not a pair", "[Clusterd]\nMetadata=region\n", "pin:is-not Metadata= region key=value"},
		{"a lease that is too short", "[Clusterd]\nMachineLease=1s\n", "pin:too-short MachineLease= 1s 2s"},
		{"a quota that is too small", "[Clusterd]\nEtcdQuotaMiB=8\n", "pin:not-number EtcdQuotaMiB= 8 16"},
		{"an external etcd without a CA", "[Clusterd]\nControl=yes\nEtcdEndpoints=10.0.0.1:2379\n", "pin:needs-ca EtcdEndpoints= EtcdCA="},
		{"an external etcd that knows nobody", "[Clusterd]\nControl=yes\nEtcdEndpoints=10.0.0.1:2379\nEtcdCA=/ca\n", "pin:needs-and EtcdCert= EtcdKey= EtcdUser="},
		{"a user without a password", "[Clusterd]\nControl=yes\nEtcdEndpoints=10.0.0.1:2379\nEtcdCA=/ca\nEtcdUser=u\n", "pin:and-go-together EtcdUser= EtcdPasswordFile="},
		{"a user of no etcd", "[Clusterd]\nEtcdUser=u\nEtcdPasswordFile=/p\n", "pin:go-with EtcdEndpoints="},
		{"a CA that isn't there", "[Clusterd]\nControl=yes\nEtcdEndpoints=10.0.0.1:2379\nEtcdCA=/no/ca\nEtcdUser=u\nEtcdPasswordFile=/p\n", "pin:open EtcdCA= /no/ca"},
		{"metadata with a quote", "[Clusterd]\nMetadata=region=\"eu west\"\n", "pin:neither-key-nor-value"},
		{"a group that isn't there", "[Clusterd]\nSocketGroup=nosuch\n", "pin:machine-has-no-group clusterd.conf:2 SocketGroup= nosuch"},
		{"neither yes nor no", "[Clusterd]\nSocketPublic=perhaps\n", "pin:neither-yes-nor SocketPublic= perhaps"},
		{"a relative directory", "[Clusterd]\nDataDir=x\n", "pin:x-is-not-absolute-path DataDir= x"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			path := writeFiles(t, map[string]string{"clusterd.conf": c.file})
			if code := run([]string{"--config", path, "--check-config"}, &stdout, &stderr); code != api.ExitUsage {
				t.Errorf("exit %d, want %d", code, api.ExitUsage)
			}
			if !golden.Equal(t, stderr.String(), c.want) {
				t.Errorf("stderr is %q, want %q", stderr.String(), c.want)
			}
		})
	}
}

func TestHelpVersionAndUnknown(t *testing.T) {
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"--help"}, 0, "Examples:"},
		{[]string{"help"}, 0, "Examples:"},
		{[]string{"version"}, 0, "clusterd " + release.Number + "\n"},
		{[]string{"--version"}, 0, "clusterd " + release.Number + "\n"},
		{[]string{"--nonsense"}, api.ExitUsage, "unknown flag: --nonsense"},
		{[]string{"nonsense"}, api.ExitUsage, "nonsense"},
		{[]string{"inti"}, api.ExitUsage, "no command \"inti\"; did you mean init?"},
		{[]string{"init", "x"}, api.ExitUsage, "\"x\" is one argument too many"},
		{[]string{"join"}, api.ExitUsage, "no argument given; usage: clusterd join TOKEN"},
		{[]string{"join", "nonsense"}, api.ExitUsage, "join:"},
	} {
		var out bytes.Buffer
		if code := run(c.args, &out, &out); code != c.code {
			t.Errorf("clusterd %v: exit %d, want %d", c.args, code, c.code)
		}
		if !strings.Contains(out.String(), c.want) {
			t.Errorf("clusterd %v: printed %q, want %q in it", c.args, out.String(), c.want)
		}
	}
}

func TestEveryHelpHasAnExample(t *testing.T) {
	root := rootCommand(io.Discard, io.Discard)
	for _, c := range root.Commands() {
		if !c.Hidden && !strings.Contains(c.Example, "clusterd "+c.Name()) {
			t.Errorf("help of %s has no example", c.CommandPath())
		}
	}
}

// TestExamplesParse: each call of clusterd in an example has a command, flags and arguments that
// exist. Running them takes machines, so functional tests do that.
func TestExamplesParse(t *testing.T) {
	top := rootCommand(io.Discard, io.Discard)
	for _, c := range append(top.Commands(), top) {
		for line := range strings.Lines(c.Example) {
			line, _, _ = strings.Cut(line, "#")
			for call := range strings.SplitSeq(line, "&&") {
				words := strings.Fields(call)
				if len(words) == 0 || words[0] != "clusterd" {
					continue
				}
				called, args, err := rootCommand(io.Discard, io.Discard).Find(words[1:])
				if err == nil {
					err = called.ParseFlags(args)
				}
				if err == nil {
					err = called.ValidateArgs(called.Flags().Args())
				}
				if err != nil {
					t.Errorf("help of %s: %s: %v", c.CommandPath(), strings.Join(words, " "), err)
				}
			}
		}
	}
}

func writeFiles(t *testing.T, files map[string]string) (configPath string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "clusterd.conf")
}

func TestHelpLeadsToTheExampleFile(t *testing.T) {
	for arg, want := range map[string]string{"--help": "clusterd example", "example": "[Clusterd]"} {
		var out strings.Builder
		if code := run([]string{arg}, &out, &out); code != 0 || !strings.Contains(out.String(), want) {
			t.Errorf("clusterd %s: want %q, got exit code %d:\n%s", arg, want, code, &out)
		}
	}
}

// The files are read as systemd reads its own.
func TestConfigAsSystemdReadsIt(t *testing.T) {
	for _, c := range []struct{ name, file, dropIn, want string }{
		{"an empty assignment resets a text", "[Clusterd]\nSocketGroup=root\n", "[Clusterd]\nSocketGroup=\n", "# default\nSocketGroup="},
		{"an empty assignment resets a list", "[Clusterd]\nMetadata=a=1\n", "[Clusterd]\nMetadata=\nMetadata=b=2\n", "Metadata=b=2"},
		{"an empty assignment resets a number", "[Clusterd]\nAPIPort=1\n", "[Clusterd]\nAPIPort=\n", "APIPort=7421"},
		{"an empty assignment in the other section", "[Clusterd]\nRebootWhen=needed\n[Reboot]\nWhen=\n", "", "RebootWhen="},
		{"an empty OperatorCert= is no file", "[Clusterd]\nOperatorCert=\n", "", "OperatorCert="},
		{"an empty OperatorKey= is no file", "[Clusterd]\nOperatorKey=/k\n", "[Clusterd]\nOperatorKey=\n", "OperatorKey="},
		{"lines that end in CR", "# ours\r[Clusterd]\rMachinesRead=yes\rPeers=no\r", "", "Peers=no"},
		{"a byte order mark before comments", "\ufeff# nothing yet\n", "\ufeff", "SocketPublic=no"},
		{"minutes", "[Clusterd]\nAwayLimit=15 min\n", "", "AwayLimit=15m0s"},
		{"two units of time", "[Clusterd]\nAwayLimit=1h 30min\n", "", "AwayLimit=1h30m0s"},
		{"days", "[Clusterd]\nAwayLimit=1d\n", "", "AwayLimit=24h0m0s"},
		{"a number is seconds", "[Clusterd]\nEtcdElection=5\n", "", "EtcdElection=5s"},
	} {
		var out bytes.Buffer
		path := writeFiles(t, map[string]string{"clusterd.conf": c.file, "clusterd.conf.d/own.conf": c.dropIn})
		if code := run([]string{"--config", path, "--check-config"}, &out, &out); code != 0 || !strings.Contains(out.String(), "\n"+c.want+"\n") {
			t.Errorf("%s: want %q; exit %d:\n%s", c.name, c.want, code, &out)
		}
	}
}

func TestEverySettingCanBeReset(t *testing.T) {
	file := "[Clusterd]\n"
	for _, s := range settings() {
		if !strings.HasPrefix(s.key, "Operator") {
			file += s.key + "=\n"
		}
	}
	c, err := loadConfig(writeFiles(t, map[string]string{"clusterd.conf": file}), true, nil)
	must(t, err)
	if want := (&sourced{Config: config.Defaults()}).String(); c.String() != want {
		t.Errorf("got\n%s\nwant\n%s", c, want)
	}
}

func TestEndlessFilesAreRefused(t *testing.T) {
	ca := identity.PKI(t.TempDir())
	must(t, identity.WriteAuthorities(ca, &identity.Identity{Cluster: "test", Machine: "a"}, time.Now()))
	const outside = "--check-config --control=yes --etcd-endpoints=127.0.0.1:1 --etcd-key=/dev/zero --etcd-cert=/dev/zero --etcd-ca="
	for _, args := range []string{
		"--check-config --config /dev/zero", outside + "/dev/zero", outside + ca.File(pki.CACertificate),
		"restore --key /dev/zero file", "restore --passphrase-file /dev/zero file",
	} {
		var out bytes.Buffer
		if code := run(strings.Fields(args), &out, &out); code != api.ExitUsage || !strings.Contains(out.String(), "/dev/zero: it is larger than 1 MiB") {
			t.Errorf("clusterd %s: exit %d: %s", args, code, &out)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
