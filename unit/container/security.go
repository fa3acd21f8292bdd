package container

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// What keys about security do with their values.

// doUserNS reads whose ids the container has. It has a range of its own, and volumes are
// mapped, so that what keep-id is for holds anyway; only the user it names is left.
func doUserNS(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	mode, options, _ := strings.Cut(text, ":")
	_, user := r.f.Last(r.Section, "User")
	switch {
	case mode == "keep-id" && !user:
		uid, gid := "", ""
		for option := range strings.SplitSeq(options, ",") {
			name, value, _ := strings.Cut(option, "=")
			switch name {
			case "uid":
				uid = value
			case "gid":
				gid = ":" + value
			}
		}
		if uid == "" {
			r.note(v.Line, key+"="+clip(text)+" runs it as root", "for the user whose file this was write User=, such as User=1000")
			return
		}
		r.flag(v.Line, "user", uid+gid)
	case mode == "keep-id", mode == "nomap":
	case mode == "auto": // its options are about the range
		r.flag(v.Line, "userns", mode)
	case r.allowed(v, key, text, "leave it out for a range of its own, or write host", []string{"private", "host"}):
		r.flag(v.Line, "userns", text)
	}
}

// doSecret adds a file, or a variable, from the machine's credentials.
func doSecret(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	name, options := run.CutSecretName(text)
	if !variable(name) && !unit.IsSecretName(name) {
		r.fail(v.Line, key+"="+clip(cmp.Or(name, text))+" is not the name of a secret", "write NAME, or NAME,type=env,target=VARIABLE")
		return
	}
	if option := unknownOption(options, " type target uid gid mode "); option != "" {
		r.fail(v.Line, key+"=: "+clip(option)+" is not an option of a secret", "there are type=mount, env or argument, target=, uid=, gid= and mode=")
		return
	}
	r.flag(v.Line, "secret", text)
}

// doLabelDisable takes both values: no is podman's default, which people spell out.
func doLabelDisable(r *renderer, key string, v unit.Value) {
	if !variable(v.Text) && !r.boolean(key, v) {
		r.note(v.Line, key+"="+clip(v.Text)+" is left out", "SELinux labels are not used")
	}
}

// unknownOption is the first of a list of NAME=value that isn't among the known.
func unknownOption(list, known string) string {
	for option := range strings.SplitSeq(list, ",") {
		name, _, _ := strings.Cut(option, "=")
		if option != "" && !variable(option) && !strings.Contains(known, " "+name+" ") {
			return option
		}
	}
	return ""
}

// doNoNewPrivileges sets the option for both yes and no: the default depends on other keys.
func doNoNewPrivileges(r *renderer, key string, v unit.Value) {
	option := "no-new-privileges"
	if !r.boolean(key, v) {
		option += "=false"
	}
	r.flag(v.Line, "security-opt", option)
}

func doSeccompProfile(r *renderer, key string, v unit.Value) {
	text, ok := bare(v.Text), true
	if text == "builtin" || text == "" {
		return // that is the default
	}
	if text != "unconfined" {
		text, ok = r.onMachine(v, key, text)
	}
	if ok {
		r.flag(v.Line, "security-opt", "seccomp="+text)
	}
}

func doAppArmor(r *renderer, key string, v unit.Value) {
	switch text := bare(v.Text); {
	case text == "" || strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' || c == 0x7f }):
		r.fail(v.Line, key+"="+clip(text)+" names no profile", "write the name of a profile that the machine has loaded, or unconfined")
	default:
		r.flag(v.Line, "security-opt", "apparmor="+text)
	}
}

// doMask and doUnmask take paths with colons between, which podman's manual writes
// with a backslash before them.

func doMask(r *renderer, key string, v unit.Value) {
	list := strings.ReplaceAll(bare(v.Text), `\:`, ":")
	bad := func(part string) bool {
		clean := path.Clean(part)
		return !variable(part) && !strings.HasPrefix(clean, "/proc/") && !strings.HasPrefix(clean, "/sys/")
	}
	if i := slices.IndexFunc(strings.Split(list, ":"), bad); i >= 0 {
		r.fail(v.Line, key+"="+clip(strings.Split(list, ":")[i])+" can't be masked: it is not below /proc or /sys", "cover it with something empty: Tmpfs=/DIR, or Volume=/dev/null:/FILE:ro")
		return
	}
	r.flag(v.Line, "security-opt", "mask="+list)
}

func doUnmask(r *renderer, key string, v unit.Value) {
	list := strings.ReplaceAll(bare(v.Text), `\:`, ":")
	bad := func(part string) bool {
		_, err := path.Match(part, "/")
		return !variable(part) && !strings.EqualFold(part, "ALL") && (err != nil || !path.IsAbs(part))
	}
	if i := slices.IndexFunc(strings.Split(list, ":"), bad); i >= 0 {
		r.fail(v.Line, key+"="+clip(strings.Split(list, ":")[i])+" is not a path", "write ALL, or paths such as /proc/acpi or /sys/fs/*, with colons between")
		return
	}
	r.flag(v.Line, "security-opt", "unmask="+list)
}
