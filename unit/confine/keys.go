package confine

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/unit"
)

// rule classifies a key. The zero rule refuses it.
type rule struct {
	allowed bool
	// check judges each value of an allowed key of systemd; nil: any value will do. The values
	// of [Container], [Volume] and [Network] are judged as the flags that they become.
	check    func(c *checker, key string, v unit.Value)
	why, fix string // of a key that is refused
}

const leaveOut = "leave it out"

// ruleFor returns the rule of a key.
func ruleFor(section, key string) rule {
	if r, ok := rules()[section][key]; ok {
		return r
	}
	return rule{why: "it is not on the list of allowed keys", fix: "leave it out; see clusterctl help grants"}
}

// keyRules are the rules of one section.
type keyRules map[string]rule

func (k keyRules) allow(keys string) { k.allowIf(keys, nil) }

func (k keyRules) allowIf(keys string, check func(*checker, string, unit.Value)) {
	for key := range strings.FieldsSeq(keys) {
		k[key] = rule{allowed: true, check: check}
	}
}

// refuse gives keys a better message than that for a key which isn't listed.
func (k keyRules) refuse(keys, why, fix string) {
	for key := range strings.FieldsSeq(keys) {
		k[key] = rule{why: why, fix: fix}
	}
}

// rules are the classified keys, by section.
var rules = sync.OnceValue(func() map[string]keyRules {
	install, quadlet := keyRules{}, keyRules{}
	install.allowIf("WantedBy RequiredBy", (*checker).namesUnits)
	quadlet.allow("DefaultDependencies") // it changes nothing
	compose := keyRules{}
	compose.allow("EndpointMode SeesReplicas")
	compose.allow("Service AwaitsHealth MustBeHealthy Optional Retries") // they only concern the units of After=
	compose.allow("Reserve DefaultPort")                                 // a ceiling still counts for the limit of the set
	return map[string]keyRules{
		"Unit": unitRules(), "Service": serviceRules(), "Timer": timerRules(), "Install": install, "X-Cluster": clusterRules(),
		"Container": containerRules(), "Volume": volumeRules(), "Network": networkRules(), "Quadlet": quadlet, unit.ComposeSection: compose,
	}
})

func unitRules() keyRules {
	k := keyRules{}
	k.allow("Description Documentation StartLimitBurst StartLimitInterval StartLimitIntervalSec")
	k.allowIf("After Before Requires Requisite Wants BindsTo PartOf OnFailure OnSuccess", (*checker).namesUnits)
	k.refuse("Conflicts PropagatesStopTo", "it stops other units on the machine", "to keep units apart, write Conflicts= in [X-Cluster]; to stop one with another, write PartOf= in the one that follows")
	k.refuse("FailureAction SuccessAction StartLimitAction JobTimeoutAction", "it can reboot the machine", leaveOut)
	return k
}

func serviceRules() keyRules {
	k := keyRules{}
	k.allow(`Restart RestartSec RestartSteps RestartMaxDelaySec RestartPreventExitStatus RestartForceExitStatus SuccessExitStatus
		RemainAfterExit TimeoutSec TimeoutStartSec TimeoutStopSec RuntimeMaxSec WatchdogSec NotifyAccess KillSignal OOMPolicy
		StartLimitBurst StartLimitInterval MemoryMax MemoryHigh MemorySwapMax CPUQuota TasksMax
		LimitNOFILE LimitNPROC LimitSTACK LimitCORE LimitMEMLOCK LogLevelMax SyslogLevel`)
	k.allowIf("Type", oneOf("notify", "oneshot", "simple", "exec"))
	k.allowIf("KillMode", oneOf("mixed", "control-group"))
	k.allowIf("StandardOutput StandardError", oneOf("journal", "null", "inherit"))
	k.allowIf("CPUWeight IOWeight", (*checker).weight)
	k.allowIf("MemoryLow", (*checker).protectedMemory)
	k.allowIf("SyslogIdentifier", (*checker).logName)
	k.refuse("ExecCondition ExecStartPre ExecStart ExecStartPost ExecReload ExecReloadPost ExecStop ExecStopPost",
		"it runs on the machine, as root", "run the command in a container: Exec= or ReloadCmd= in [Container]")
	k.refuse("Environment EnvironmentFile", "it sets variables for nsrun, which runs as root", "move it to [Container]")
	k.refuse("User Group WorkingDirectory", "it applies to nsrun, not to the container", "write User=, Group= or WorkingDir= in [Container]")
	k.refuse("LoadCredential LoadCredentialEncrypted ImportCredential", "it can read the machine's files", "write Secret= in [Container]")
	return k
}

func timerRules() keyRules {
	k := keyRules{}
	k.allow(`OnActiveSec OnBootSec OnStartupSec OnUnitActiveSec OnUnitInactiveSec OnCalendar OnClockChange OnTimezoneChange
		AccuracySec RandomizedDelaySec RandomizedOffsetSec FixedRandomDelay DeferReactivation Persistent RemainAfterElapse`)
	k.allowIf("Unit", (*checker).namesUnits)
	return k
}

func clusterRules() keyRules {
	k := keyRules{}
	k.allow("Global MachineID MachineMetadata Fencing Spread Prefer Requests MinAvailable UpdateSettle MayExit Start Instances Data")
	k.allow("MachineOf After Conflicts Replaces Name AppliedAs") // see checkOptions
	k.allow("Route RouteCertificate Address")                    // likewise
	k.allow("RoutePort UpdateOrder")
	k.allow(unit.HealthCheckKey)    // it runs in the unit's network, and a command in its container
	k.allow(unit.ExternalVolumeKey) // the volume is judged like any other
	k.allow("Quorum")               // the name counts only within the set
	k.refuse("AddressLink", "it chooses a link of the machine", "use Route=, or ask an admin to apply the unit")
	k.refuse("AddressCommand AddressSecret", "the command runs as root on the machine", "use Route=, or ask an admin to apply the unit")
	k.refuse("Network", "it is for services without a container", "write Network= in [Container]")
	k.allow("Copies MaxLoss Backup BackupSecret BackupKeep DataMax DataFree") // see DataNeeds
	k.refuse("HostPath", "it is a path of the machine", "keep the data in a named volume")
	k.allow("Priority") // see checkOptions
	return k
}

// Priority is the kind of need whose name is the number of Priority=.
const Priority Kind = "priority"

// PriorityRefusal is for a unit that doesn't have its Priority= already.
func PriorityRefusal() (what, fix string) {
	return "a deployer may not add or change Priority=: it ranks the unit against those of other applications", "leave it out, or ask an operator to apply it once"
}

// quadletRules are those that all Quadlet files share.
func quadletRules() keyRules {
	k := keyRules{}
	k.allow("Label ServiceName")
	k.refuse("PodmanArgs GlobalArgs ContainersConfModule", "it passes flags to the runtime", "use the key for that flag; see clusterctl help nsrun-flags")
	return k
}

func containerRules() keyRules {
	k := quadletRules()
	k.allow(`ContainerName HostName Image Pull Retry RetryDelay AutoUpdate Annotation Exec Entrypoint WorkingDir StopSignal StopTimeout
		Environment EnvironmentFile Timezone Volume Mount Tmpfs ShmSize VolatileTmp ReadOnly ReadOnlyTmpfs
		Network PublishPort ExposeHostPort NetworkAlias AddHost DNS DNSSearch DNSOption Sysctl
		AddCapability DropCapability NoNewPrivileges Mask User Group GroupAdd UserNS Secret
		Memory PidsLimit Ulimit Notify RunInit LogDriver LogOpt CgroupsMode ReloadSignal ReloadCmd
		HealthCmd HealthInterval HealthTimeout HealthRetries HealthStartPeriod HealthOnFailure HealthStartupCmd HealthStartupInterval
		HealthStartupTimeout HealthStartupRetries HealthStartupSuccess HealthLogDestination HealthMaxLogCount HealthMaxLogSize`)
	k.refuse("Rootfs", "it is a directory of the machine", "write Image=")
	k.refuse("AddDevice", "it is a device of the machine", leaveOut)
	k.refuse("EnvironmentHost HttpProxy", "it copies the machine's variables", "write Environment=NAME=value")
	k.refuse("IP IP6", "the machine assigns the addresses", "find the container by its name")
	k.refuse("Pod StartWithPod", "a pod's user namespace has all of the machine's IDs", "put the containers on a network of the application: Network=NAME.network")
	k.refuse("SeccompProfile AppArmor Unmask SecurityLabelDisable SecurityLabelFileType SecurityLabelLevel SecurityLabelNested SecurityLabelType",
		"it changes what protects the machine", leaveOut)
	k.refuse("UIDMap GIDMap SubUIDMap SubGIDMap RemapUid RemapGid RemapUidSize RemapUsers", "the machine chooses the container's IDs", "write UserNS=auto instead")
	return k
}

func volumeRules() keyRules {
	k := quadletRules()
	k.allow("VolumeName Copy Driver User Group UID GID")
	k.refuse("Device Type Options Image", "it mounts a path, a device or a server on the machine", leaveOut)
	return k
}

func networkRules() keyRules {
	k := quadletRules()
	k.allow("NetworkName NetworkDeleteOnStop Driver Internal DisableDNS IPAMDriver")
	k.refuse("Subnet Gateway IPRange IPv6", "it changes the machine's routing", "leave it out: the machine chooses a free subnet")
	k.refuse("DNS InterfaceName Options", "it configures the machine's bridge", leaveOut)
	return k
}

func oneOf(values ...string) func(*checker, string, unit.Value) {
	return func(c *checker, key string, v unit.Value) {
		if !slices.Contains(values, v.Text) {
			c.refuse(v.Line, "a deployer may not use "+key+"="+clip(v.Text), "write one of "+strings.Join(values, ", "))
		}
	}
}

// weight allows a unit to yield to others, but not to take precedence.
func (c *checker) weight(key string, v unit.Value) {
	const usual = 100
	if n, err := strconv.Atoi(v.Text); v.Text != "idle" && (err != nil || n > usual) {
		c.refuse(v.Line, key+"="+clip(v.Text)+" would rank the unit above those of other applications", "write at most 100")
	}
}

// protectedMemory allows a unit to protect only the memory that placement reserves for it.
func (c *checker) protectedMemory(key string, v unit.Value) {
	if v.Text == "0" {
		return
	}
	needs, _ := c.loaded.File.Resources(c.name) // checkOptions reports the error
	if bytes, ok := unit.ParseBytes(v.Text); !ok || bytes > needs.Memory.Amount {
		c.refuse(v.Line, key+"="+clip(v.Text)+" could protect more memory than is reserved for the unit", "write a size within its memory limit, or without one, within Requests=memory= of [X-Cluster]")
	}
}

// logName keeps a container's output from looking like that of the machine's own services.
func (c *checker) logName(key string, v unit.Value) {
	if v.Text == "%N" { // the default; see checkName
		return
	}
	text, err := c.name.Expand(v.Text)
	if err != nil || systemName().MatchString(text+".service") || ownName().MatchString(text) {
		c.refuse(v.Line, key+"="+clip(v.Text)+" may be the name of one of the machine's own services", "choose another name")
	}
}

// isPassive says whether a key names a target that nearly all unit files name, in a way that
// changes nothing on the machine.
func isPassive(key string, name unit.Name) bool {
	switch key {
	case "After", "Wants":
		return name == "network-online.target" || name == "network.target"
	case "WantedBy":
		return name == "multi-user.target" || name == "default.target" || name == "timers.target"
	}
	return false
}

// namesUnits checks a list of units.
func (c *checker) namesUnits(key string, v unit.Value) {
	for word := range strings.FieldsFuncSeq(v.Text, func(r rune) bool { return r == ' ' || r == '\t' }) {
		text, err := c.name.Expand(word)
		name := unit.Name(text)
		switch {
		case err != nil || !plainName().MatchString(text):
			c.refuse(v.Line, key+"="+clip(word)+" is not a unit of the application", "write the name of one, with no specifier that depends on the machine")
		case isPassive(key, name):
		case (key == "OnFailure" || key == "OnSuccess") && strings.Contains(text, "@"):
			// The engine relies on this: it takes a unit that names such a handler for an operator's.
			c.refuse(v.Line, key+"="+clip(word)+": a deployer's handler may not be an instance of a template", "name a container of the application that has no @ in its name")
		default:
			c.needUnit(c.name.Companion(name), v.Line)
		}
	}
}
