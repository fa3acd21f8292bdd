package run

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Settings turns the flags that nsrun leaves to systemd, such as --memory and --restart,
// into lines of [Service]. It tells what it finds to the three functions.
type Settings struct {
	Set    func(key, value string)
	Refuse func(g Given, why, fix string) // its value "is not a number", say
	Note   func(flag, why string)         // what is left out

	Memory uint64 // bytes, which --memory-swap includes; --memory sets it

	swap          string
	quota, period int // µs, of --cpu-quota and --cpu-period
}

// special are characters that would need quotes in a unit.
const special = " \t\r\n\x00\"'\\;"

// All takes the flags of a docker run, and handles those that systemd is responsible for.
func (s *Settings) All(args []string) {
	Parse(args, false, Value, func(g Given) error {
		if f := Find(strings.TrimLeft(g.As, "-")); f != nil && f.Setting != "" && f.Judge(Reader{}, g.Value) != nil {
			s.Add(f, g)
		}
		return nil
	})
	s.Finish()
}

// Add takes one flag, whose Setting isn't empty.
func (s *Settings) Add(f *Flag, g Given) {
	v, ok := g.Value, true
	key, text := f.Setting, ""
	switch f.Name {
	case "memory":
		if n, err := ParseSize(v); err == nil {
			s.Memory = n
		}
		if text, ok = MemorySize(v); strings.Trim(text, "0.KMGT") == "" {
			text = "" // none, as with docker
		}
	case "memory-reservation":
		text, ok = MemorySize(v)
	case "memory-swap":
		s.swap = v
		return
	case "cpus":
		n, err := strconv.ParseFloat(v, 64)
		percent := math.Ceil(n * 100)
		text, ok = strconv.FormatFloat(percent, 'f', -1, 64)+"%", err == nil && percent >= 0 && percent < 1e6
		if percent == 0 {
			text = "" // all there are, as with docker
		}
	case "cpu-shares":
		n, err := strconv.Atoi(v)
		text, ok = strconv.Itoa(min(max(n*100/1024, 1), 10000)), err == nil && n >= 0
	case "cpu-quota":
		ok = natural(&s.quota, v)
	case "cpu-period":
		ok = natural(&s.period, v)
	case "blkio-weight":
		text, ok = ioWeight(v)
	case "blkio-weight-device":
		text, ok = ofDevice(v, ioWeight)
	case "device-read-bps", "device-write-bps":
		text, ok = ofDevice(v, func(v string) (string, bool) {
			n, err := ParseSize(v)
			return strconv.FormatUint(n, 10), err == nil
		})
	case "device-read-iops", "device-write-iops":
		text, ok = ofDevice(v, func(v string) (string, bool) {
			n, err := strconv.ParseUint(v, 10, 64)
			return v, err == nil && n > 0
		})
	case "pids-limit":
		s.tasks(g)
		return
	case "cgroup-parent":
		text, ok = v, strings.HasSuffix(v, ".slice") && !strings.ContainsAny(v, special)
	case "ulimit":
		key, text, ok = Limit(v)
	case "restart":
		s.restart(g)
		return
	case "log-driver", "log-opt":
		s.log(g)
		return
	default: // systemd writes it as docker does
		text, ok = v, v != "" && !strings.ContainsAny(v, special)
	}
	if !ok {
		s.Refuse(g, "is not a valid value", "see "+key+"= in systemd.exec(5) and systemd.resource-control(5)")
	} else if text != "" {
		s.Set(key, text)
	}
}

func natural(at *int, v string) bool {
	n, err := strconv.Atoi(v)
	*at = n
	return err == nil && n >= 0
}

// ioWeight turns docker's 10 to 1000 into systemd's 1 to 10000, as runc does.
func ioWeight(v string) (string, bool) {
	n, err := strconv.Atoi(v)
	return strconv.Itoa(1 + (n-10)*9999/990), err == nil && n >= 10 && n <= 1000
}

// ofDevice turns DEVICE:VALUE into systemd's DEVICE VALUE.
func ofDevice(v string, value func(string) (string, bool)) (string, bool) {
	device, rest, _ := strings.Cut(v, ":")
	text, ok := value(rest)
	return strings.ReplaceAll(device, "%", "%%") + " " + text, ok && strings.HasPrefix(device, "/") && !strings.ContainsAny(device, special)
}

func (s *Settings) tasks(g Given) {
	switch n, err := strconv.Atoi(g.Value); {
	case err != nil || n < -1:
		s.Refuse(g, "is not a number", "write how many processes and threads it may have, or -1")
	case n <= 0:
		s.Set("TasksMax", "infinity")
	case n < TasksMin:
		s.Refuse(g, "is too few to start anything", "write "+strconv.Itoa(TasksMin)+" at least: nsrun has five threads itself until the program runs")
	default:
		s.Set("TasksMax", g.Value)
	}
}

func (s *Settings) log(g Given) {
	tag, tagged := strings.CutPrefix(g.Value, "tag=")
	switch {
	case g.Value == "none":
		s.Set("StandardOutput", "null")
	case g.Value == "journald":
	case tagged && tag != "" && !strings.Contains(tag, "{{"):
		s.Set("SyslogIdentifier", tag)
	default:
		s.Note(g.As+" "+g.Value, "its output goes to the journal")
	}
}

func (s *Settings) restart(g Given) {
	policy, tries, _ := strings.Cut(g.Value, ":")
	switch policy {
	case "no", "":
		return
	case "always", "unless-stopped":
		policy = "always"
	case "on-failure":
	default:
		s.Refuse(g, "is not a policy", "use no, on-failure, always or unless-stopped")
		return
	}
	s.Set("Restart", policy)
	s.Set("RestartSec", "5") // a pause long enough that systemd doesn't give up
	if tries != "" {
		s.Note(fmt.Sprintf("the %s of %s", tries, g.As), "systemd keeps trying; see StartLimitBurst= in systemd.unit(5)")
	}
}

// Finish sets what several flags say together.
func (s *Settings) Finish() {
	if s.quota > 0 {
		s.period = cmp.Or(s.period, 100000) // docker's
		s.Set("CPUQuota", strconv.Itoa(max(s.quota*100/s.period, 1))+"%")
	}
	if s.swap == "" {
		return
	}
	swap, err := ParseSize(s.swap)
	switch {
	case s.swap == "-1":
		s.Set("MemorySwapMax", "infinity")
	case err != nil || s.Memory == 0 || swap < s.Memory:
		s.Refuse(Given{As: "--memory-swap", Value: s.swap}, "is not a size of at least --memory", "give both, as in --memory=1g --memory-swap=2g")
	default:
		s.Set("MemorySwapMax", strconv.FormatUint(swap-s.Memory, 10))
	}
}

// MemorySize turns docker's way to write a size into systemd's.
func MemorySize(s string) (string, bool) {
	if _, ok := ParseBytes(s); !ok {
		return "", false
	}
	number, letter := cutSizeUnit(s)
	return number + letter, true
}

// TasksMin is how few processes and threads a unit may be allowed: nsrun itself
// has five for a moment, one more is the program, and a Go program that may have
// no further thread ends without a useful message.
const TasksMin = 6

// Limit turns docker's nofile=soft:hard into the setting systemd has for it.
func Limit(s string) (key, value string, ok bool) {
	name, numbers, ok := strings.Cut(s, "=")
	const known = " as core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack "
	if !ok || name == "" || !strings.Contains(known, " "+name+" ") {
		return "", "", false
	}
	parts := strings.Split(numbers, ":")
	for i, p := range parts {
		n, err := strconv.ParseInt(p, 10, 64)
		if err != nil || n < -1 || len(parts) > 2 {
			return "", "", false
		}
		if n == -1 {
			parts[i] = "infinity"
		}
	}
	return "Limit" + strings.ToUpper(name), strings.Join(parts, ":"), true
}
