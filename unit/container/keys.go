package container

import (
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// key is a setting of [Container]. It either does something or says why it
// isn't supported, and what there is instead.
type key struct {
	// do adds what a value stands for to the service. Most of these functions are named for their key.
	do    func(r *renderer, name string, v unit.Value)
	scope scope
	why   string
	// here says what is different from podman in a key that is taken; for the manual.
	here string
}

// scope says what a key's function is called with, if the key is given several times.
type scope uint8

const (
	lastValue scope = iota
	eachValue
	eachWord // of each value, without its quotes
)

// keys are those of podman's Quadlet. See podman-systemd.unit(5).
func keys() map[string]key {
	all := map[string]key{
		// Who it is.
		"ContainerName": {do: doContainerName},
		"HostName":      {do: doHostName},
		"Image":         {do: doImage},
		"Rootfs":        {do: doRootfs},
		"Pull":          {do: doPull},
		"Retry":         retries(),
		"RetryDelay":    retries(),
		"AutoUpdate":    {do: doAutoUpdate},
		"Label":         {do: doLabel, scope: eachWord},
		"Annotation":    {do: doAnnotation, scope: eachValue},
		// What it runs.
		"Exec":        {do: noOp}, // goes with the image
		"Entrypoint":  {do: doEntrypoint},
		"WorkingDir":  {do: doWorkingDir},
		"StopSignal":  {do: doStopSignal},
		"StopTimeout": {do: doStopTimeout},
		// Its environment.
		"Environment":     {do: doEnvironment, scope: eachWord},
		"EnvironmentFile": {do: doEnvironmentFile, scope: eachValue},
		"EnvironmentHost": onOff("env-host"), // what nsrun itself has: Environment= of [Service]
		"HttpProxy":       {do: doHTTPProxy},
		"Timezone":        {do: doTimezone},
		// Its file systems.
		"Volume":        {do: doVolume, scope: eachValue},
		"Mount":         {do: doMount, scope: eachValue},
		"Tmpfs":         {do: doTmpfs, scope: eachValue},
		"ShmSize":       {do: doShmSize},
		"AddDevice":     {do: doDevice, scope: eachWord},
		"VolatileTmp":   {do: doVolatileTmp},
		"ReadOnly":      {do: doReadOnly},
		"ReadOnlyTmpfs": {do: checkBoolean}, // goes with ReadOnly=
		// Its network.
		"Network":        {do: doNetwork},
		"PublishPort":    {do: noOp}, // goes with Network=
		"ExposeHostPort": {do: doExpose, scope: eachValue},
		"IP":             {do: doAddress},
		"IP6":            {do: doAddress6},
		"NetworkAlias":   oneWord("network-alias"),
		"AddHost":        {do: doAddHost, scope: eachValue},
		"DNS":            {do: doDNS, scope: eachValue},
		"DNSSearch":      oneWord("dns-search"),
		"DNSOption":      oneWord("dns-option"),
		"Sysctl":         {do: noOp}, // goes with Network=
		// What it may do.
		"AddCapability":        capabilities("cap-add"),
		"DropCapability":       capabilities("cap-drop"),
		"NoNewPrivileges":      {do: doNoNewPrivileges},
		"SeccompProfile":       {do: doSeccompProfile},
		"Mask":                 {do: doMask, scope: eachValue},
		"Unmask":               {do: doUnmask, scope: eachValue},
		"SecurityLabelDisable": {do: doLabelDisable, here: "`no` is left out: SELinux labels are not used"},
		"User":                 {do: doUser},
		"Group":                {do: doGroup},
		"GroupAdd":             {do: doGroupAdd, scope: eachValue},
		"AppArmor":             {do: doAppArmor},
		"UserNS":               {do: doUserNS},
		"Secret":               {do: doSecret, scope: eachValue},
		// What it belongs to.
		"Pod":          {do: doPod},
		"StartWithPod": {do: checkBoolean}, // goes with Pod=
		"GlobalArgs":   {do: doGlobalArgs, scope: eachWord},
	}
	maps.Copy(all, serviceKeys())
	all["ServiceName"] = serviceName()
	all["ContainersConfModule"] = key{why: noModule}
	ids := leftOut("the container always has its own ids, and the files it writes into a volume belong to the same user and group there as in the container")
	for _, name := range strings.Fields("UIDMap GIDMap SubUIDMap SubGIDMap RemapUid RemapGid RemapUidSize RemapUsers") {
		all[name] = ids
	}
	for _, name := range strings.Fields("SecurityLabelFileType SecurityLabelLevel SecurityLabelNested SecurityLabelType") {
		all[name] = leftOut("SELinux labels are not used")
	}
	for name, flag := range healthKeys() {
		all[name] = healthKey(flag)
	}
	return all
}

// serviceKeys are those that systemd takes care of, or that say how.
func serviceKeys() map[string]key {
	return map[string]key{
		// Its limits: its cgroup is the unit's own, so systemd sets them.
		"Memory":    {do: doMemory},
		"PidsLimit": {do: doPidsLimit},
		"Ulimit":    {do: doUlimit, scope: eachValue},
		// How systemd treats it.
		"Notify":       {do: doNotify},
		"PodmanArgs":   {do: doPodmanArgs, scope: eachValue},
		"RunInit":      onOff("init"),
		"LogDriver":    {do: doLogDriver},
		"LogOpt":       {do: doLogOpt},
		"CgroupsMode":  only("split", "the container is always in the unit's own cgroup; leave it out", "enabled", "no-conmon"),
		"ReloadSignal": {do: doReloadSignal},
		"ReloadCmd":    {do: doReloadCmd},
	}
}

// Kinds of keys.

// oneOf is a key that takes some values; others may come with nsrun.
func oneOf(name, fix string, allowed ...string) key {
	return key{here: "only `" + strings.Join(allowed, "`, `") + "`: " + fix, do: func(r *renderer, key string, v unit.Value) {
		if text := bare(v.Text); r.allowed(v, key, text, fix, allowed) {
			r.flag(v.Line, name, text)
		}
	}}
}

// only is a key whose value may only ask for what happens anyway, in the words
// given; yes and no are read as systemd reads them.
func only(value, fix string, others ...string) key {
	return key{here: "only `" + value + "`: " + fix, do: func(r *renderer, key string, v unit.Value) {
		text := bare(v.Text)
		if on, ok := run.ParseBool(text); ok && (value == "yes" || value == "no") {
			text = map[bool]string{true: "yes", false: "no"}[on]
		}
		r.allowed(v, key, text, fix, append(others, value))
	}}
}

// Key is a key that a section of a Quadlet file may have. Without a Name it stands for a whole
// section that is not supported.
type Key struct {
	Section, Name string
	// Taken keys do what they do with podman.
	Taken bool
	// Here says what is different about the others.
	Here string
}

// Keys lists all keys that podman's Quadlet has, by their sections.
func Keys() []Key {
	var all []Key
	for _, kind := range kinds() {
		if kind.keys == nil {
			all = append(all, Key{Section: kind.Section, Here: "not supported as a unit: " + kind.why})
			continue
		}
		known := kind.keys()
		for _, name := range slices.Sorted(maps.Keys(known)) {
			k := Key{Section: kind.Section, Name: name, Here: known[name].here}
			if why := known[name].why; why != "" {
				k.Here = "not supported: " + why
			}
			k.Taken = k.Here == ""
			all = append(all, k)
		}
	}
	return all
}

// didYouMean is the fix for a key that doesn't exist.
func didYouMean(section, name string, known map[string]key) string {
	own := section + strings.ToUpper(name[:1]) + name[1:] // [Volume] has VolumeName=, and no Name=
	best, other := suggest.Word(name, slices.Values(slices.Sorted(maps.Keys(known)))), elsewhere(name)
	switch {
	case known[own].do != nil:
		return "did you mean " + own + "=?"
	case other == "" && !strings.EqualFold(best, name) && suggest.ForeignKey(name) != "":
		return suggest.ForeignKey(name)
	case strings.EqualFold(best, name), best != "" && other == "":
		return "did you mean " + best + "=?"
	case other != "":
		return "did you mean " + other
	}
	return "it takes the keys of podman's Quadlet; see podman-systemd.unit(5)"
}

// elsewhere names the setting for words that docker and systemd use.
func elsewhere(name string) string {
	words := map[string]string{
		"name": "ContainerName=?", "command": "Exec=?", "cmd": "Exec=?", "args": "Exec=?", "envfile": "EnvironmentFile=?",
		"port": "PublishPort=?", "ports": "PublishPort=?", "volumes": "Volume=?", "workingdirectory": "WorkingDir=?",
		"capadd": "AddCapability=?", "capdrop": "DropCapability=?", "rm": "leaving it out? A container is always removed when it ends", "execstart": "Exec=?",
		"memorymax": "MemoryMax= in [Service]?", "description": "Description= in [Unit]?", "after": "After= in [Unit]?", "requires": "Requires= in [Unit]?",
		"privileged": "AddCapability=, Volume= or UserNS=host? There is no privileged container", "restartpolicy": "Restart= in [Service]?", "devices": "AddDevice=?",
		"route": "Route= in [X-Cluster]?", "routeport": "RoutePort= in [X-Cluster]?", "address": "Address= in [X-Cluster]?",
	}
	word := words[strings.ToLower(strings.ReplaceAll(name, "-", ""))]
	f := run.Find(strings.ToLower(name))
	switch {
	case word != "" || f == nil || len(name) < 2:
		return word
	case f.Key != "":
		return f.Key + "=?"
	case f.Setting != "":
		return f.Setting + "= in [Service]?"
	}
	return ""
}
