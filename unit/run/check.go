package run

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/publish"
)

// Judge says why nsrun does not do what a flag asks for; nil if it does, or leaves
// the answer to the machine. The value of a switch is empty, or what followed an =.
func (f *Flag) Judge(r Reader, value string) error {
	if f.Value == "" && value != "" {
		on, ok := ParseBool(value)
		if !ok && !r.open(value) {
			return suggest.Fix("it is neither true nor false", "write one of them, or the flag alone")
		}
		if !on {
			return nil // --privileged=false asks for the default
		}
	}
	if f.Why != "" {
		return suggest.Fix(f.Why, f.Fix)
	}
	if f.Check != nil {
		return f.Check(r, value)
	}
	return nil
}

func checkVolume(r Reader, v string) error { _, err := r.Volume(v); return err }
func checkMount(r Reader, v string) error  { _, _, err := r.Mount(v); return err }
func checkTmpfs(r Reader, v string) error  { _, err := r.Tmpfs(v); return err }
func checkDevice(r Reader, v string) error { _, err := r.Device(v); return err }

func checkGPUs(r Reader, v string) error {
	if r.open(v) {
		return nil
	}
	_, err := GPUDevices(v)
	return err
}

func checkHost(r Reader, v string) error { _, err := r.Host(v); return err }

func checkPort(r Reader, v string) error {
	if r.open(v) {
		return nil
	}
	_, err := publish.Parse(v)
	return err
}

func checkSize(r Reader, v string) error {
	if r.open(v) {
		return nil
	}
	_, err := ParseSize(v)
	return err
}

func checkAttach(r Reader, v string) error {
	return oneOf(r, strings.ToLower(v), "stdin", "stdout", "stderr")
}

func checkSdnotify(r Reader, v string) error { return oneOf(r, v, "conmon", "container", "healthy") }

func oneOf(r Reader, v string, words ...string) error {
	if slices.Contains(words, v) || r.open(v) {
		return nil
	}
	last := len(words) - 1
	return suggest.Fix("unknown value", fmt.Sprintf("use %s or %s", strings.Join(words[:last], ", "), words[last]))
}

// checkPID refuses to put the container among other processes: any process that is there
// could look into the one that nsrun is about to make a container of, and what
// the container leaves behind would never be ended.
func checkPID(r Reader, v string) error {
	switch {
	case v == "" || v == "private" || r.open(v):
		return nil
	case v == "host":
		return suggest.Fix("a container sees its own processes only", "to see the machine's processes, bind its /proc: --userns=host --volume /proc:/host/proc:ro")
	}
	return suggest.Fix("a container sees its own processes only", fmt.Sprintf("run the command in the other container: nsrun exec %s", strings.TrimPrefix(v, "container:")))
}

// checkCgroups accepts podman's values. A container is in the cgroup of its unit, or
// of the process that starts it, and nothing else is: that is what all of them are about.
func checkCgroups(r Reader, v string) error {
	return oneOf(r, v, "enabled", "disabled", "no-conmon", "split")
}

// checkSystemd accepts podman's values.
func checkSystemd(r Reader, v string) error { return oneOf(r, v, "true", "false", "always") }

// checkLogDriver accepts the drivers that match what happens anyway: what the program prints
// goes to the journal, as systemd or the shell wants. (docker run prints it with none, too.)
func checkLogDriver(r Reader, v string) error {
	if slices.Contains([]string{"journald", "none", "passthrough", "passthrough-tty", "k8s-file", "json-file", "local"}, v) || r.open(v) {
		return nil
	}
	return suggest.Fix("a container's output goes to the journal of its unit, which limits its own size (SystemMaxUse= in journald.conf) and can pass it on", "leave it out; see nsrun logs")
}

// checkLogOption accepts what bounds the log, because the journal is bounded.
func checkLogOption(r Reader, v string) error {
	key, value, _ := strings.Cut(v, "=")
	switch {
	case r.open(v), slices.Contains([]string{"max-size", "max-file", "compress", "mode", "max-buffer-size"}, key):
		return nil
	case key == "tag":
		return fmt.Errorf("systemd sets the name in the journal: put SyslogIdentifier=%s into the unit", value)
	}
	return suggest.Fix("a container's output goes to the journal of its unit", "leave it out; see nsrun logs")
}

func checkRestart(r Reader, v string) error {
	name, _, _ := strings.Cut(v, ":")
	switch {
	case name == "" || name == "no" || r.open(v):
		return nil
	case name == "on-failure":
		return errors.New(set + "Restart=on-failure" + inUnit)
	case name == "always" || name == "unless-stopped":
		return errors.New(set + "Restart=always" + inUnit)
	}
	return errors.New(set + "Restart=" + inUnit)
}

func checkRuntime(_ Reader, v string) error {
	if strings.Contains(v, "nvidia") {
		return suggest.Fix("there is one runtime, and it finds GPUs by their CDI files", "write --gpus=all instead")
	}
	return nil
}

// Host is a line for the container's /etc/hosts.
type Host struct {
	Names   []string
	Address string // or Gateway
}

// Gateway stands for the machine's own address, as the container sees it.
const Gateway = "host-gateway"

// Host reads a value of --add-host: docker's NAME:ADDRESS and NAME=ADDRESS, and
// podman's NAME;NAME:ADDRESS.
func (r Reader) Host(s string) (Host, error) {
	if r.open(s) {
		return Host{}, nil
	}
	at := strings.IndexAny(s, ":=")
	if at <= 0 {
		return Host{}, suggest.Fix("it is not a name and an address", "write for example db:10.0.0.1")
	}
	names, address := s[:at], strings.TrimSuffix(strings.TrimPrefix(s[at+1:], "["), "]")
	switch {
	case !OneWord(names):
		return Host{}, suggest.Fix(fmt.Sprintf("%q is not a host name", names), "write letters, digits, - and dots")
	case address != Gateway && !IsAddress(address):
		return Host{}, suggest.Fix(fmt.Sprintf("%q is not an address", address), fmt.Sprintf("write for example 10.0.0.1, or %s for the machine's", Gateway))
	}
	return Host{Names: strings.Split(names, ";"), Address: address}, nil
}

// IsAddress says whether s looks like an IP address, with a zone or without.
func IsAddress(s string) bool {
	address, zone, zoned := strings.Cut(s, "%")
	return publish.IsAddress(address) && (!zoned || strings.Contains(address, ":") && OneWord(zone))
}

// OneWord reports whether s can appear in a line of /etc/hosts or resolv.conf as
// one word: it has no white space, control character or comment in it.
func OneWord(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool { return c <= ' ' || c == 0x7f || c == '#' })
}

// ParseBytes reads docker's way to write a number of bytes: 64m, 1.5GB, 2GiB. All units are powers of 1024.
func ParseBytes(s string) (uint64, bool) {
	number, letter := cutSizeUnit(s)
	shift := 0
	if letter != "" {
		shift = 10 * (1 + strings.Index("KMGT", letter))
	}
	whole, fraction, _ := strings.Cut(number, ".")
	n, err := strconv.ParseUint(whole, 10, 64)
	if err != nil || n<<shift>>shift != n || strings.Trim(fraction, "0123456789") != "" {
		return 0, false
	}
	part, _ := strconv.ParseFloat("0."+fraction, 64) // it has only digits
	return n<<shift + uint64(math.Ldexp(part, shift)), true
}

// cutSizeUnit splits a size into its number and K, M, G, T or nothing.
func cutSizeUnit(s string) (number, letter string) {
	number = strings.TrimSuffix(strings.ToUpper(s), "B")
	for _, letter := range []string{"K", "M", "G", "T"} {
		if before, found := strings.CutSuffix(strings.TrimSuffix(number, "I"), letter); found {
			return before, letter
		}
	}
	return number, ""
}

// ParseSize is [ParseBytes] for a size that can't be 0.
func ParseSize(s string) (uint64, error) {
	n, ok := ParseBytes(s)
	if !ok || n == 0 {
		return 0, suggest.Fix(fmt.Sprintf("%q is not a size", s), "write for example 64m or 1g")
	}
	return n, nil
}
