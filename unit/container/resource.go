package container

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// What [Volume], [Network] and [Image] become: services that run nsrun once. What
// they make is known to nsrun by the name of the file, too, so that a container can
// refer to it without reading that file.

// once is a service that has done its work when it has started.
func (r *renderer) once(words string, rest ...part) {
	r.standard([2]string{"Type", "oneshot"}, [2]string{"RemainAfterExit", "yes"}, [2]string{"SyslogIdentifier", "%N"})
	r.run(r.header, "ExecStart=", words, rest...)
}

// create makes a volume or a network, unless it is there.
func (r *renderer) create(what string) {
	if r.name == "" {
		r.name = r.defaultName(r.unit)
	}
	flags := []part{{"--ignore", r.header}, {"--alias=" + quote(r.fileName(r.unit)), r.header}}
	r.once(what+" create", slices.Concat(flags, r.quotedFlags(), []part{{quote(r.name), r.header}})...)
}

func (r *renderer) volumeUnit() { r.create("volume") }

func (r *renderer) networkUnit() {
	if _, ok := r.f.Overlay(); ok {
		r.overlayUnit()
		return
	}
	r.driverByArgs()
	r.create("network")
	if v, _ := r.f.Last(r.Section, "NetworkDeleteOnStop"); r.isOn("NetworkDeleteOnStop", false) {
		r.run(v.Line, "ExecStopPost=-", "network rm "+quote(r.name))
	}
}

func (r *renderer) imageUnit() {
	if _, ok := r.f.Last(r.Section, "Image"); !ok {
		r.fail(r.header, "[Image] does not name an image", "put Image= into it")
		return
	}
	alias := part{"--alias=" + quote(r.fileName(r.unit)), r.header}
	r.once("pull", slices.Concat([]part{alias}, r.quotedFlags(), r.program)...)
}

// noOp is a key that is looked at elsewhere, or asks for what happens anyway.
func noOp(*renderer, string, unit.Value) {}

// checkBoolean is a yes or no that is looked at elsewhere.
func checkBoolean(r *renderer, key string, v unit.Value) { r.boolean(key, v) }

// leftOut is a key that changes nothing here; the fix says what there is instead.
func leftOut(fix string) key {
	return key{here: "left out: " + fix, do: func(r *renderer, name string, v unit.Value) {
		r.note(v.Line, name+"= is left out", fix)
	}}
}

// volumeOwner is a key for the user or group that a new volume belongs to. Each has two keys;
// as with podman, the one given as first wins.
func volumeOwner(flag, first string) key {
	return key{do: func(r *renderer, name string, v unit.Value) {
		text := bare(v.Text)
		winner, given := r.f.Last(r.Section, first)
		switch _, err := strconv.ParseUint(text, 10, 31); {
		case name != first && given:
			r.note(v.Line, name+"= is left out: "+first+"= in line "+strconv.Itoa(winner.Line)+" already sets it", "keep one of them")
		case name == first && err != nil && !variable(text):
			r.fail(v.Line, name+"="+clip(text)+" is not a number", "write the id that the container's program has, such as 1000")
		default:
			r.flag(v.Line, flag, text)
		}
	}}
}

// onOff is a key that sets a flag without a value.
func onOff(flag string) key {
	return key{do: func(r *renderer, name string, v unit.Value) {
		if r.boolean(name, v) {
			r.flags = append(r.flags, part{"--" + flag, v.Line})
		}
	}}
}

const noModule = "podman's own configuration is not read; leave it out"

func volumeKeys() map[string]key {
	return map[string]key{
		"VolumeName":           {do: doContainerName},
		"Label":                {do: doLabel, scope: eachWord},
		"Copy":                 {do: doCopyUp},
		"Driver":               oneOf("driver", "write local, or leave it out; to have an image's files use Mount=type=image in [Container]", "local"),
		"Device":               {do: doVolumeOption},
		"Type":                 {do: doVolumeOption},
		"Options":              {do: doVolumeOption},
		"User":                 volumeOwner("uid", "UID"),
		"Group":                volumeOwner("gid", "GID"),
		"UID":                  volumeOwner("uid", "UID"),
		"GID":                  volumeOwner("gid", "GID"),
		"Image":                {why: "that is for Driver=image; volumes are directories of the machine, and filled from the image of the container that uses them first"},
		"PodmanArgs":           {do: doPlainArgs, scope: eachWord},
		"GlobalArgs":           {do: doGlobalArgs, scope: eachWord},
		"ContainersConfModule": {why: noModule},
		"ServiceName":          serviceName(),
	}
}

// doCopyUp reads whether a new volume gets what the image has in its place,
// which the container decides.
func doCopyUp(r *renderer, key string, v unit.Value) {
	if !r.boolean(key, v) {
		r.note(v.Line, key+"=no is left out", "write it where the volume is used: Volume="+r.fileName(r.unit)+":/DIR:nocopy")
	}
}

func doVolumeOption(r *renderer, key string, v unit.Value) {
	name := map[string]string{"Device": "device", "Type": "type", "Options": "o"}[key]
	r.flag(v.Line, "opt", name+"="+bare(v.Text))
}

func networkKeys() map[string]key {
	return map[string]key{
		"NetworkName":          {do: doContainerName},
		"NetworkDeleteOnStop":  {do: checkBoolean}, // see networkUnit
		"Label":                {do: doLabel, scope: eachWord},
		"Driver":               oneOf("driver", "write overlay for a network across machines, or leave it out for a bridge of one machine; for a network of its own on a link write Network=host in [Container]", "bridge", "overlay"),
		"Subnet":               prefixes("subnet", "write for example 10.89.1.0/24"),
		"Gateway":              addresses("gateway", "write an address of the subnet, such as 10.89.1.1"),
		"IPRange":              {do: doIPRange, scope: eachValue},
		"IPv6":                 onOff("ipv6"),
		"Internal":             onOff("internal"),
		"DisableDNS":           {do: checkBoolean}, // names are in /etc/hosts
		"DNS":                  leftOut("containers use the machine's name servers; for others write DNS= in [Container]"),
		"IPAMDriver":           only("host-local", "leave it out: addresses are assigned by the machine"),
		"InterfaceName":        leftOut("the bridge is named by nsrun"),
		"Options":              {do: doNetworkOption, scope: eachValue},
		"PodmanArgs":           {do: doPlainArgs, scope: eachWord},
		"GlobalArgs":           {do: doGlobalArgs, scope: eachWord},
		"ContainersConfModule": {why: noModule},
		"ServiceName":          serviceName(),
	}
}

func prefixes(flag, fix string) key {
	return key{scope: eachValue, do: func(r *renderer, name string, v unit.Value) {
		_, err := netip.ParsePrefix(bare(v.Text))
		r.flagIf(err == nil, name, v, flag, " is not a network", fix)
	}}
}

func addresses(flag, fix string) key {
	return key{scope: eachValue, do: func(r *renderer, name string, v unit.Value) {
		_, err := netip.ParseAddr(bare(v.Text))
		r.flagIf(err == nil, name, v, flag, " is not an address", fix)
	}}
}

// doIPRange takes a network; podman's FIRST-LAST too.
func doIPRange(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	first, last, isRange := strings.Cut(text, "-")
	_, err := netip.ParsePrefix(text)
	if isRange {
		_, errFirst := netip.ParseAddr(first)
		_, errLast := netip.ParseAddr(last)
		err = cmp.Or(errFirst, errLast)
	}
	r.flagIf(err == nil, key, v, "ip-range", " is not a range of addresses", "write for example 10.89.1.128/25")
}

// doNetworkOption takes options of podman's bridges that ask for what happens anyway.
func doNetworkOption(r *renderer, key string, v unit.Value) {
	for option := range strings.SplitSeq(bare(v.Text), ",") {
		if name, _, _ := strings.Cut(option, "="); name != "isolate" { // networks are isolated from each other
			r.note(v.Line, key+"="+clip(option)+" is left out", "a bridge here has no such option")
		}
	}
}

func imageKeys() map[string]key {
	const registries = "write it into /etc/nsrun/registries.conf on the machines"
	return map[string]key{
		"Image":                {do: doImage},
		"ImageTag":             {do: noOp}, // by which podman finds an image of an archive; ours has the file's name
		"AllTags":              {do: checkBoolean},
		"Arch":                 leftOut("the machine's own platform is used"),
		"OS":                   leftOut("the machine's own platform is used"),
		"Variant":              leftOut("the machine's own platform is used"),
		"Policy":               {do: doPullPolicy},
		"Retry":                retries(),
		"RetryDelay":           retries(),
		"AuthFile":             {do: doAuthFile},
		"Creds":                {why: "a password would be in the unit's text for all to read; log in on the machines: nsrun login REGISTRY, or write AuthFile="},
		"TLSVerify":            only("yes", registries),
		"CertDir":              {why: registries},
		"DecryptionKey":        {why: "encrypted images are not supported; leave it out"},
		"PodmanArgs":           {do: doPlainArgs, scope: eachWord},
		"GlobalArgs":           {do: doGlobalArgs, scope: eachWord},
		"ContainersConfModule": {why: noModule},
		"ServiceName":          serviceName(),
	}
}

func doPullPolicy(r *renderer, key string, v unit.Value) {
	if r.allowed(v, key, bare(v.Text), "write always, missing, newer or never", []string{"always", "missing", "newer", "never"}) && bare(v.Text) == "never" {
		r.images = nil
	}
}

func doAuthFile(r *renderer, key string, v unit.Value) {
	if path := bare(v.Text); r.absolute(v, key, path) {
		r.settings = append(r.settings, part{"Environment=" + quote("REGISTRY_AUTH_FILE="+path), v.Line})
	}
}

// serviceName would give the unit another name. Other files name it by its file.
func serviceName() key {
	return key{here: "left out: the unit is called after its file", do: func(r *renderer, key string, v unit.Value) {
		if bare(v.Text)+".service" != string(r.unit) {
			r.note(v.Line, key+"= is left out", "the unit is called "+string(r.unit)+", after its file")
		}
	}}
}

// doPlainArgs passes on flags that nsrun has, too; it judges them when the unit starts.
func doPlainArgs(r *renderer, key string, v unit.Value) {
	if !strings.HasPrefix(v.Text, "--") || !strings.Contains(v.Text, "=") {
		r.fail(v.Line, key+"="+clip(v.Text)+" is not a flag with its value", "write it as --flag=value")
		return
	}
	r.flags = append(r.flags, part{v.Text, v.Line})
}

// doGlobalArgs reads podman's own flags, before its verb.
func doGlobalArgs(r *renderer, key string, v unit.Value) {
	if name, _, _ := strings.Cut(v.Text, "="); name == "--log-level" || name == "--syslog" {
		r.note(v.Line, key+"="+clip(v.Text)+" is left out", "nsrun has no log of its own")
		return
	}
	r.fail(v.Line, key+"="+clip(v.Text)+" is podman's own flag", "leave it out; set what a container gets with keys of ["+r.Section+"]")
}
