package container

import (
	"maps"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// key is a setting of [Container]. It either does something or says why it
// isn't supported, and what there is instead.
type key struct {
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
		"ContainerName": {do: (*renderer).containerName},
		"HostName":      {do: (*renderer).hostName},
		"Image":         {do: (*renderer).image},
		"Rootfs":        {do: (*renderer).rootfs},
		"Pull":          {do: (*renderer).pull},
		"Retry":         retries(),
		"RetryDelay":    retries(),
		"AutoUpdate":    {do: (*renderer).autoUpdate},
		"Label":         {do: (*renderer).label, scope: eachWord},
		"Annotation":    {do: (*renderer).annotation, scope: eachValue},
		// What it runs.
		"Exec":        {do: noOp}, // goes with the image
		"Entrypoint":  {do: (*renderer).entrypoint},
		"WorkingDir":  {do: (*renderer).workingDir},
		"StopSignal":  {do: (*renderer).stopSignal},
		"StopTimeout": {do: (*renderer).stopTimeout},
		// Its environment.
		"Environment":     {do: (*renderer).environment, scope: eachWord},
		"EnvironmentFile": {do: (*renderer).environmentFile, scope: eachValue},
		"EnvironmentHost": onOff("env-host"), // what nsrun itself has: Environment= of [Service]
		"HttpProxy":       {do: (*renderer).httpProxy},
		"Timezone":        {do: (*renderer).timezone},
		// Its file systems.
		"Volume":        {do: (*renderer).volume, scope: eachValue},
		"Mount":         {do: (*renderer).mount, scope: eachValue},
		"Tmpfs":         {do: (*renderer).tmpfs, scope: eachValue},
		"ShmSize":       {do: (*renderer).shmSize},
		"AddDevice":     {do: (*renderer).device, scope: eachWord},
		"VolatileTmp":   {do: (*renderer).volatileTmp},
		"ReadOnly":      {do: (*renderer).readOnly},
		"ReadOnlyTmpfs": {do: checkBoolean}, // goes with ReadOnly=
		// Its network.
		"Network":        {do: (*renderer).network},
		"PublishPort":    {do: noOp}, // goes with Network=
		"ExposeHostPort": {do: (*renderer).expose, scope: eachValue},
		"IP":             {do: (*renderer).address},
		"IP6":            {do: (*renderer).address6},
		"NetworkAlias":   oneWord("network-alias"),
		"AddHost":        {do: (*renderer).addHost, scope: eachValue},
		"DNS":            {do: (*renderer).dns, scope: eachValue},
		"DNSSearch":      oneWord("dns-search"),
		"DNSOption":      oneWord("dns-option"),
		"Sysctl":         {do: noOp}, // goes with Network=
		// What it may do.
		"AddCapability":        capabilities("cap-add"),
		"DropCapability":       capabilities("cap-drop"),
		"NoNewPrivileges":      {do: (*renderer).noNewPrivileges},
		"SeccompProfile":       {do: (*renderer).seccompProfile},
		"Mask":                 {do: (*renderer).mask, scope: eachValue},
		"Unmask":               {do: (*renderer).unmask, scope: eachValue},
		"SecurityLabelDisable": {do: (*renderer).labelDisable, here: "`no` is left out: SELinux labels are not used"},
		"User":                 {do: (*renderer).user},
		"Group":                {do: (*renderer).group},
		"GroupAdd":             {do: (*renderer).groupAdd, scope: eachValue},
		"AppArmor":             {do: (*renderer).appArmor},
		"UserNS":               {do: (*renderer).userNS},
		"Secret":               {do: (*renderer).secret, scope: eachValue},
		// What it belongs to.
		"Pod":          {do: (*renderer).pod},
		"StartWithPod": {do: checkBoolean}, // goes with Pod=
		"GlobalArgs":   {do: (*renderer).globalArgs, scope: eachWord},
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
		"Memory":    {do: (*renderer).memory},
		"PidsLimit": {do: (*renderer).pidsLimit},
		"Ulimit":    {do: (*renderer).ulimit, scope: eachValue},
		// How systemd treats it.
		"Notify":       {do: (*renderer).notify},
		"PodmanArgs":   {do: (*renderer).podmanArgs, scope: eachValue},
		"RunInit":      onOff("init"),
		"LogDriver":    {do: (*renderer).logDriver},
		"LogOpt":       {do: (*renderer).logOpt},
		"CgroupsMode":  only("split", "the container is always in the unit's own cgroup; leave it out", "enabled", "no-conmon"),
		"ReloadSignal": {do: (*renderer).reloadSignal},
		"ReloadCmd":    {do: (*renderer).reloadCmd},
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
