package container

import (
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container/envfile"
	"github.com/clusterd/clusterd/unit/run"
)

// What keys of [Container] do with their values.

func (r *renderer) flag(line int, name, value string) {
	r.flags = append(r.flags, part{"--" + name + "=" + value, line})
}

// eachWord calls do with each word of a value.
func (r *renderer) eachWord(key string, v unit.Value, do func(*renderer, string, unit.Value)) {
	for _, word := range r.words(key, v) {
		do(r, key, unit.Value{Text: word, Line: v.Line})
	}
}

// flagIf passes a value on to nsrun if it is valid, or if systemd replaces parts of it.
func (r *renderer) flagIf(valid bool, key string, v unit.Value, flag, what, fix string) {
	if text := bare(v.Text); valid || variable(text) {
		r.flag(v.Line, flag, text)
	} else {
		r.fail(v.Line, key+"="+clip(text)+what, fix)
	}
}

// variable says whether systemd replaces parts of a value.
func variable(text string) bool { return strings.ContainsAny(text, "%$") }

func doContainerName(r *renderer, key string, v unit.Value) {
	r.name = bare(v.Text)
	if !variable(r.name) && !containerName(r.name) {
		r.fail(v.Line, key+"="+clip(r.name)+" is not a name for a container", "use letters, digits and _.- only, beginning with a letter or digit, two at least")
	}
}

// containerName says whether nsrun takes a name for a container or a volume.
func containerName(s string) bool {
	return len(s) >= 2 && len(s) <= nameMax && strings.TrimLeft(s, "_.-") == s && !strings.ContainsFunc(s, func(c rune) bool { return !nameRune(c) })
}

func doImage(r *renderer, key string, v unit.Value) {
	image := bare(v.Text)
	switch {
	case strings.HasSuffix(image, ".build"):
		k, _ := kindOfName(image)
		r.fail(v.Line, key+"="+clip(image)+": images are not built on machines", k.why)
	case strings.HasSuffix(image, ".image") && r.Section != "Image":
		r.need(v.Line, image)
		r.program = append([]part{{quote(image), v.Line}}, r.exec()...)
		return // its own unit gets it
	default:
		if err := reader.Image(image); err != nil {
			r.refuse(v, key, err)
		}
	}
	ref, known := r.expandImage(image)
	if digest := r.digests[ref]; known && digest != "" {
		image, ref = ref+"@"+digest, ref+"@"+digest
		r.pinned = true
	}
	r.program = append([]part{{quote(image), v.Line}}, r.exec()...)
	if known {
		r.images = []string{ref}
	}
}

// expandImage is expand for an image's name. A template knows one without specifiers.
func (s *sourceFile) expandImage(image string) (string, bool) {
	ref, known := expand(image, s.unit)
	return ref, known || !variable(image)
}

// exec is what the program in the container is told.
func (s *sourceFile) exec() []part {
	var parts []part
	add := func(line int, argv []string) {
		if len(argv) > 0 {
			parts = append(parts, part{quoteAll(argv), line})
		}
	}
	if v, ok := s.f.Last(s.Section, "Entrypoint"); ok {
		_, arguments, _ := entryOf(v)
		add(v.Line, arguments)
	}
	if v, ok := s.f.Last(s.Section, "Exec"); ok {
		add(v.Line, s.words("Exec", v))
	}
	return parts
}

func doRootfs(r *renderer, key string, v unit.Value) {
	dir := bare(v.Text)
	if !r.absolute(v, key, dir) {
		return
	}
	r.flag(v.Line, "rootfs", dir)
	// The -- tells the end of the flags, where otherwise the image does.
	r.program = append([]part{{"--", v.Line}}, r.exec()...)
	_, entry := r.f.Last(r.Section, "Entrypoint")
	if len(r.program) == 1 && !entry {
		r.fail(v.Line, "Rootfs= does not say what to run in it", "put the program and its arguments into Exec=")
	}
}

func doPull(r *renderer, key string, v unit.Value) {
	switch bare(v.Text) {
	case "missing": // that is the default
	case "always", "newer":
		r.refresh = true
	case "never":
		r.flag(v.Line, "pull", "never")
	default:
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a policy", "use missing, always, newer or never")
	}
}

func doEntrypoint(r *renderer, key string, v unit.Value) {
	program, _, err := entryOf(v)
	if err != nil {
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a list", `write the program alone, or such as ["/bin/sh", "-c"]`)
		return
	}
	r.flag(v.Line, "entrypoint", program)
}

// entryOf reads an Entrypoint=, which may be a list in JSON: the program, and
// what comes before what Exec= says.
func entryOf(v unit.Value) (program string, arguments []string, err error) {
	program = bare(v.Text)
	if !strings.HasPrefix(program, "[") {
		return program, nil, nil
	}
	var list []string
	if err := json.Unmarshal([]byte(program), &list); err != nil || len(list) == 0 || list[0] == "" {
		return "", nil, errors.New("no list of strings")
	}
	return list[0], list[1:], nil
}

func doStopTimeout(r *renderer, key string, v unit.Value) {
	seconds, err := strconv.Atoi(bare(v.Text))
	if err != nil || seconds < 0 || seconds > math.MaxInt32 {
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a number of seconds", "write a whole number, such as 30")
		return
	}
	r.flag(v.Line, "stop-timeout", strconv.Itoa(seconds))
	const systemd, margin = 90, 10 // seconds: TimeoutStopSec= by default, and what else a stop takes
	if _, ok := r.f.Last("Service", "TimeoutStopSec"); !ok && seconds+margin > systemd {
		r.settings = append(r.settings, part{"TimeoutStopSec=" + strconv.Itoa(seconds+margin), v.Line})
	}
}

func doEnvironment(r *renderer, key string, v unit.Value) {
	name, _, given := strings.Cut(v.Text, "=")
	if name == "" || strings.ContainsAny(name, " \t\n") || !given && !variable(v.Text) && !envfile.IsName(v.Text) {
		r.note(v.Line, key+"=: "+clip(v.Text)+" is left out: it is neither NAME=value nor the name of a variable", `put quotes around a value with white space in it: "NAME=a b"`)
		return
	}
	if name[0] == '-' { // a flag, and so the rest of the previous value
		r.note(v.Line, key+"=: "+clip(v.Text)+" is read as a separate variable", `put quotes around a value with white space in it: "NAME=a b"`)
	}
	r.flag(v.Line, "env", v.Text)
}

func doHTTPProxy(r *renderer, key string, v unit.Value) {
	if !r.boolean(key, v) {
		return
	}
	for _, name := range []string{"http_proxy", "https_proxy", "ftp_proxy", "no_proxy"} {
		r.flag(v.Line, "env", name)
		r.flag(v.Line, "env", strings.ToUpper(name))
	}
}

func doLabel(r *renderer, key string, v unit.Value) {
	if name, _, _ := strings.Cut(v.Text, "="); name == "" {
		r.fail(v.Line, key+"="+clip(v.Text)+" names no label", "write NAME=value, in quotes if there is white space in it")
		return
	}
	r.flag(v.Line, strings.ToLower(key), v.Text)
}

// doAnnotation adds a label, and notes an instruction to the runtime of podman's containers.
func doAnnotation(r *renderer, key string, v unit.Value) {
	for _, prefix := range []string{"run.oci.", "io.podman.annotations."} {
		if strings.Contains(v.Text, prefix) {
			r.note(v.Line, key+"="+clip(v.Text)+" changes nothing", prefix+" is an instruction to podman's runtime")
		}
	}
	r.eachWord(key, v, doLabel)
}

// doAutoUpdate adds a label, as podman does, for a timer that is not here.
func doAutoUpdate(r *renderer, key string, v unit.Value) {
	const fix = "write registry or local, or leave it out"
	if text := bare(v.Text); r.allowed(v, key, text, fix, []string{"registry", "local", "disabled"}) {
		r.flag(v.Line, "label", "io.containers.autoupdate="+text)
	}
}

func doEnvironmentFile(r *renderer, key string, v unit.Value) {
	if path, ok := r.onMachine(v, key, bare(v.Text)); ok {
		r.flag(v.Line, "env-file", path)
	}
}

// checkCombinations looks at keys that only make sense with others.
func (r *renderer) checkCombinations() {
	network := r.publishAll()
	for _, v := range r.f.Values(r.Section, "Sysctl") {
		r.sysctl(v, network)
	}
	if group, ok := r.f.Last(r.Section, "Group"); ok {
		if _, ok := r.f.Last(r.Section, "User"); !ok {
			r.fail(group.Line, "Group= needs User=", "name the user that it runs as: User=0 is root")
		}
	}
	if _, ok := r.f.Last(r.Section, "Image"); !ok || r.pinned {
		r.refresh = false
	}
	for _, image := range r.mounted {
		if !slices.Contains(r.images, image) {
			r.images = append(r.images, image)
		}
	}
	if v, ok := r.f.Last(r.Section, "Pull"); ok && bare(v.Text) == "never" {
		r.images = nil
	}
}

func doMemory(r *renderer, key string, v unit.Value) {
	if size, ok := run.MemorySize(bare(v.Text)); ok {
		r.set(v, key, "MemoryMax", size)
		return
	}
	r.fail(v.Line, key+"="+clip(v.Text)+" is not a size", "write for example 512m or 2g")
}

func doPidsLimit(r *renderer, key string, v unit.Value) {
	n, err := strconv.ParseInt(bare(v.Text), 10, 64)
	switch {
	case err != nil || n < -1:
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a number", "write how many processes and threads it may have, or -1")
	case n <= 0:
		r.set(v, key, "TasksMax", "infinity")
	case n < run.TasksMin:
		r.fail(v.Line, key+"="+clip(v.Text)+" is too few to start anything", "write "+strconv.Itoa(run.TasksMin)+" at least: nsrun has five threads itself until the program runs")
	default:
		r.set(v, key, "TasksMax", strconv.FormatInt(n, 10))
	}
}

func doUlimit(r *renderer, key string, v unit.Value) {
	if bare(v.Text) == "host" {
		return // the unit's own
	}
	name, limits, ok := run.Limit(bare(v.Text))
	if !ok {
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a limit", "write for example nofile=1024:4096")
		return
	}
	r.set(v, key, name, limits)
}

// doNotify lets the program itself say when it is ready, and whether it is healthy.
func doNotify(r *renderer, key string, v unit.Value) {
	if bare(v.Text) == "healthy" {
		r.notifyHealthy(v)
		return
	}
	if r.boolean(key, v) {
		r.flag(v.Line, "sdnotify", "container")
		if _, ok := r.f.Last("Service", "NotifyAccess"); !ok {
			r.settings = append(r.settings, part{"NotifyAccess=all", v.Line})
		}
	}
}

func doLogDriver(r *renderer, key string, v unit.Value) {
	switch bare(v.Text) {
	case "none":
		r.set(v, key, "StandardOutput", "null")
	case "journald", "passthrough":
	case "k8s-file", "json-file", "local":
		r.note(v.Line, key+"="+clip(v.Text)+" is left out", "its output is in the journal: clusterctl journal "+string(r.unit))
	default:
		r.allowed(v, key, bare(v.Text), "leave it out: its output is in the journal", nil)
	}
}

func doLogOpt(r *renderer, key string, _ unit.Value) {
	tag, line := "", 0
	for _, v := range r.f.Values(r.Section, key) {
		text, ok := strings.CutPrefix(bare(v.Text), "tag=")
		if !ok || text == "" || strings.Contains(text, "{{") {
			r.note(v.Line, key+"="+clip(v.Text)+" is left out", "the journal limits its own size: SystemMaxUse= in journald.conf; it is searched by SyslogIdentifier= in [Service]")
			continue
		}
		tag, line = text, v.Line
	}
	if _, own := r.f.Last("Service", "SyslogIdentifier"); line > 0 && !own {
		r.set(unit.Value{Text: tag, Line: line}, key, "SyslogIdentifier", tag)
	}
}

// retries is a key about pulls, which the agent tries again at its own pace.
func retries() key {
	return key{do: doRetry, here: "left out: a pull that fails is always retried"}
}

func doRetry(r *renderer, key string, v unit.Value) {
	if text := bare(v.Text); !variable(text) && (text == "" || strings.Trim(text, "0123456789smh.") != "") {
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a number", "write one, or leave it out")
		return
	}
	r.note(v.Line, key+"= is left out", "a pull that fails is always retried, until it is done or the unit is not wanted any more")
}

// expand puts in what systemd does for specifiers that only depend on the
// unit's name; false when there is something else to put in.
func expand(text string, u unit.Name) (string, bool) {
	if strings.Contains(text, "$") {
		return "", false
	}
	instance, _ := u.Instance()
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] != '%' {
			b.WriteByte(text[i])
			continue
		}
		if i++; i == len(text) {
			return "", false
		}
		switch text[i] {
		case '%':
			b.WriteByte('%')
		case 'i':
			b.WriteString(instance)
		case 'p':
			b.WriteString(u.Prefix())
		case 'n':
			b.WriteString(string(u))
		case 'N':
			b.WriteString(strings.TrimSuffix(string(u), ".service"))
		default:
			return "", false
		}
	}
	return b.String(), !u.IsTemplate()
}
