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
	do  func(r *renderer, name string, values []unit.Value)
	why string
	// here says what is different from podman in a key that is taken; for the manual.
	here string
}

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
		"Label":         {do: (*renderer).label},
		"Annotation":    {do: (*renderer).annotation},
		// What it runs.
		"Exec":        {do: func(*renderer, string, []unit.Value) {}}, // goes with the image
		"Entrypoint":  {do: (*renderer).entrypoint},
		"WorkingDir":  {do: (*renderer).workingDir},
		"StopSignal":  {do: (*renderer).stopSignal},
		"StopTimeout": {do: (*renderer).stopTimeout},
		// Its environment.
		"Environment":     {do: (*renderer).environment},
		"EnvironmentFile": {do: (*renderer).environmentFile},
		"EnvironmentHost": {do: (*renderer).environmentHost},
		"HttpProxy":       {do: (*renderer).httpProxy},
		"Timezone":        {do: (*renderer).timezone},
		// Its file systems.
		"Volume":        {do: (*renderer).volume},
		"Mount":         {do: (*renderer).mount},
		"Tmpfs":         {do: (*renderer).tmpfs},
		"ShmSize":       {do: (*renderer).shmSize},
		"AddDevice":     {do: (*renderer).device},
		"VolatileTmp":   {do: (*renderer).volatileTmp},
		"ReadOnly":      {do: (*renderer).readOnly},
		"ReadOnlyTmpfs": {do: func(r *renderer, name string, values []unit.Value) { r.boolean(name, values) }}, // goes with ReadOnly=
		// Its network.
		"Network":        {do: (*renderer).network},
		"PublishPort":    {do: func(*renderer, string, []unit.Value) {}}, // goes with Network=
		"ExposeHostPort": {do: (*renderer).expose},
		"IP":             {do: (*renderer).address},
		"IP6":            {do: (*renderer).address6},
		"NetworkAlias":   oneWord("network-alias"),
		"AddHost":        {do: (*renderer).addHost},
		"DNS":            {do: (*renderer).dns},
		"DNSSearch":      oneWord("dns-search"),
		"DNSOption":      oneWord("dns-option"),
		"Sysctl":         {do: func(*renderer, string, []unit.Value) {}}, // goes with Network=
		// What it may do.
		"AddCapability":        capabilities("cap-add"),
		"DropCapability":       capabilities("cap-drop"),
		"NoNewPrivileges":      {do: (*renderer).noNewPrivileges},
		"SeccompProfile":       {do: (*renderer).seccompProfile},
		"Mask":                 {do: (*renderer).mask},
		"Unmask":               {do: (*renderer).unmask},
		"SecurityLabelDisable": {do: (*renderer).labelDisable, here: "`no` is left out: SELinux labels are not used"},
		"User":                 {do: (*renderer).user},
		"Group":                {do: (*renderer).group},
		"GroupAdd":             {do: (*renderer).groupAdd},
		"AppArmor":             {do: (*renderer).appArmor},
		"UserNS":               {do: (*renderer).userNS},
		"Secret":               {do: (*renderer).secret},
		// What it belongs to.
		"Pod":          {do: (*renderer).pod},
		"StartWithPod": {do: func(r *renderer, name string, values []unit.Value) { r.boolean(name, values) }}, // goes with Pod=
		"GlobalArgs":   {do: (*renderer).globalArgs},
	}
	maps.Copy(all, serviceKeys())
	all["ServiceName"] = serviceName()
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
	for name, why := range refused() {
		all[name] = key{why: why}
	}
	return all
}

// serviceKeys are those that systemd takes care of, or that say how.
func serviceKeys() map[string]key {
	return map[string]key{
		// Its limits: its cgroup is the unit's own, so systemd sets them.
		"Memory":    {do: (*renderer).memory},
		"PidsLimit": {do: (*renderer).pidsLimit},
		"Ulimit":    {do: (*renderer).ulimit},
		// How systemd treats it.
		"Notify":       {do: (*renderer).notify},
		"PodmanArgs":   {do: (*renderer).podmanArgs},
		"RunInit":      {do: (*renderer).runInit},
		"LogDriver":    {do: (*renderer).logDriver},
		"LogOpt":       {do: (*renderer).logOpt},
		"CgroupsMode":  only("split", "the container is always in the unit's own cgroup; leave it out", "enabled", "no-conmon"),
		"ReloadSignal": {do: (*renderer).reloadSignal},
		"ReloadCmd":    {do: (*renderer).reloadCmd},
	}
}

// refused are the keys that do nothing here yet, or never will, each with what
// there is instead.
func refused() map[string]string {
	all := map[string]string{
		"ContainersConfModule": noModule,
	}
	return all
}

// Kinds of keys.

// oneOf is a key that takes some values; others may come with nsrun.
func oneOf(name, fix string, allowed ...string) key {
	return key{here: "only `" + strings.Join(allowed, "`, `") + "`: " + fix, do: func(r *renderer, key string, values []unit.Value) {
		v := values[len(values)-1]
		if text := bare(v.Text); r.allowed(v, key, text, fix, allowed) {
			r.flag(v.Line, name, text)
		}
	}}
}

// only is a key whose value may only ask for what happens anyway, in the words
// given; yes and no are read as systemd reads them.
func only(value, fix string, others ...string) key {
	return key{here: "only `" + value + "`: " + fix, do: func(r *renderer, key string, values []unit.Value) {
		v := values[len(values)-1]
		text := bare(v.Text)
		if on, ok := run.ParseBool(text); ok && (value == "yes" || value == "no") {
			text = map[bool]string{true: "yes", false: "no"}[on]
		}
		r.allowed(v, key, text, fix, append(others, value))
	}}
}
