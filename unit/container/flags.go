package container

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/run"
)

// flag writes into the unit what a flag asks for, according to the table of package run.
func (c *converter) flag(g run.Given) {
	f := run.Find(strings.TrimLeft(g.As, "-"))
	switch {
	case f == nil:
		fix := "take it out, and see podman-systemd.unit(5) for the keys of [Container]"
		if best := suggest.Word(g.Name, run.Names()); best != "" {
			fix = "did you mean --" + best + "?"
		}
		c.refuse(g.As, "not a known flag of "+c.tool+" run", fix)
	case f.Value != "" && !g.Has && (f.Name != "rootfs" || c.tool == "nsrun"):
		c.refuse(g.As, "its value is missing", "write it after the flag")
	case c.own(f, g):
	case f.Value == "" && isOff(g.Value) && f.Name != "read-only-tmpfs": // it asks for the default
	case f.Setting != "":
		c.delegateToSystemd().Add(f, g)
	case c.unsupported(f, g):
	case f.Left != "":
		if !f.Quiet {
			c.note(g.As+" is left out", f.Left)
		}
	case c.pass != nil:
		c.pass(f, g)
	case f.Key == "":
		c.word("PodmanArgs", flagText(f, g.Value))
	case f.Value == "":
		c.set(Section, f.Key, map[bool]string{false: "yes", true: "no"}[isOff(g.Value)])
	case slices.Contains(wordKeys, f.Key):
		c.word(f.Key, g.Value)
	default:
		c.key(g.As, f.Key, g.Value)
	}
}

// wordKeys are the keys whose values are words, as systemd quotes them.
var wordKeys = strings.Fields("AddCapability AddDevice Annotation DropCapability Environment Label Mount PodmanArgs Sysctl")

func isOff(value string) bool {
	on, ok := run.ParseBool(value)
	return ok && !on
}

// flagText is a flag as nsrun takes it, in one word.
func flagText(f *run.Flag, value string) string {
	if f.Value == "" && value == "" {
		return "--" + f.Name
	}
	return "--" + f.Name + "=" + value
}

// unsupported says why nsrun doesn't do what a flag asks for, where no key of
// [Container] is left to judge that.
func (c *converter) unsupported(f *run.Flag, g run.Given) bool {
	if f.Key != "" && c.pass == nil || f.Left != "" && f.Check == nil {
		return false
	}
	err := f.Judge(reader, g.Value)
	if err != nil {
		c.errs = append(c.errs, fmt.Errorf("%s: %w", g.As, err))
	}
	return err != nil
}

// own takes the flags that mean more than one line of a section.
func (c *converter) own(f *run.Flag, g run.Given) bool {
	switch f.Name {
	case "name":
		c.name = g.Value
	case "rootfs":
		if c.rootfs = true; c.tool == "nsrun" {
			c.refuse(g.As, "nsrun's takes a directory", "write the unit by hand: Rootfs="+g.Value)
		}
	case "env":
		if !strings.Contains(g.Value, "=") && c.pass == nil {
			c.note(g.As+" "+g.Value+" has no value", "it gets what "+g.Value+" is for the unit on its machine, if anything; write "+g.Value+"=value")
		}
		return false
	case "security-opt":
		return c.pass == nil && c.securityOption(g.Value)
	case "sdnotify":
		if c.pass == nil && g.Value != "conmon" {
			c.key(g.As, "Notify", map[string]string{"container": "yes", "healthy": "healthy"}[g.Value])
		}
		return c.pass == nil
	case "no-healthcheck":
		if c.pass == nil && !isOff(g.Value) {
			c.set(Section, "HealthCmd", "none")
		}
		return c.pass == nil
	case "network":
		if name, ok := strings.CutPrefix(g.Value, "container:"); ok {
			c.after(g, name)
		}
		return false
	case "link", "volumes-from":
		name, _, _ := strings.Cut(g.Value, ":")
		c.after(g, name)
		return false
	default:
		return false
	}
	return true
}

// after makes the unit start after the unit of another container, on its machine.
func (c *converter) after(g run.Given, container string) {
	name, err := unit.ParseName(container + ".service")
	if err != nil || c.pass != nil {
		return
	}
	if after := (setting{"Unit", "After", string(name)}); !slices.Contains(c.settings, after) {
		c.settings = append(c.settings, after, setting{"X-Cluster", "MachineOf", string(name)})
		c.note(g.As+" "+g.Value+" needs "+container+" first, on the same machine", "After= and MachineOf= name "+string(name)+"; if its unit has another name, use that name")
	}
}

// securityOption knows the options that have a key of their own.
func (c *converter) securityOption(v string) bool {
	name, value, _ := strings.Cut(strings.Replace(v, ":", "=", 1), "=")
	key := map[string]string{"seccomp": "SeccompProfile", "apparmor": "AppArmor", "mask": "Mask", "unmask": "Unmask"}[name]
	switch {
	case key != "":
		c.key("--security-opt", key, value)
	case name == "no-new-privileges":
		c.set(Section, "NoNewPrivileges", map[bool]string{false: "yes", true: "no"}[isOff(value)])
	case name == "systempaths" && value == "unconfined":
		c.set(Section, "Unmask", "ALL")
	case name == "label":
		c.note("--security-opt "+v+" is left out", "SELinux labels are not used")
	default:
		return false
	}
	return true
}

// doPodmanArgs serves podman's flags: what is systemd's becomes a setting of [Service],
// the rest nsrun does, whether [Container] has a key for it or not.
func doPodmanArgs(r *renderer, key string, v unit.Value) {
	c := &converter{tool: "podman"}
	if memory, ok := r.f.Last(r.Section, "Memory"); ok { // --memory-swap includes this amount
		c.delegateToSystemd().Memory, _ = run.ParseSize(bare(memory.Text))
	}
	c.pass = func(f *run.Flag, g run.Given) { r.flags = append(r.flags, part{flagText(f, g.Value), v.Line}) }
	args := r.words(key, v)
	if r.Section == "Pod" {
		args = r.podArgs(v, key, args)
	}
	// After a flag that is refused, the rest may be its value.
	if rest := c.parse(args); len(rest) > 0 && len(c.errs) == 0 {
		r.fail(v.Line, key+"="+clip(rest[0])+" is not a flag", "write it as --flag=value")
		return
	}
	c.delegateToSystemd().Finish()
	if c.name != "" {
		r.name = c.name
	}
	for _, err := range c.errs {
		what, fix := suggest.Split(err)
		r.fail(v.Line, key+"=: "+what, fix)
	}
	for _, s := range c.settings {
		r.set(v, key, s.key, s.value)
	}
	for _, n := range c.notes {
		r.note(v.Line, key+"=: "+n.what, n.advice)
	}
}
