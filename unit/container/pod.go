package container

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// A pod is a container without a program, which holds the network and the shared
// memory that the containers of the pod have in common.

func (r *renderer) podUnit() {
	r.addName("PodName")
	r.publishAll()
	r.standard([2]string{"Type", "notify"}, [2]string{"NotifyAccess", "main"}, [2]string{"KillMode", "mixed"}, [2]string{"Restart", "on-failure"}, [2]string{"SyslogIdentifier", "%N"})
	name := quote(r.name)
	r.run(r.header, "ExecStartPre=-", "rm --force "+name)
	r.run(r.header, "ExecStart=", "run --infra", r.quotedFlags()...)
	r.run(r.header, "ExecStop=-", "stop "+name)
}

func podKeys() map[string]key {
	container := keys()
	all := map[string]key{
		"PodName":     {do: doContainerName},
		"ExitPolicy":  {do: doExitPolicy},
		"StopTimeout": {do: doStopTimeout},
		"PodmanArgs":  {do: doPodmanArgs, scope: eachValue},
		"GlobalArgs":  {do: doGlobalArgs, scope: eachWord},
		"ServiceName": serviceName(),
	}
	for _, name := range strings.Fields("AddHost DNS DNSOption DNSSearch HostName IP IP6 Label Network NetworkAlias PublishPort ShmSize Volume UserNS UIDMap GIDMap SubUIDMap SubGIDMap RemapUid RemapGid RemapUidSize RemapUsers ContainersConfModule") {
		all[name] = container[name]
	}
	return all
}

// doExitPolicy reads whether the pod ends with its last container. It stays here, since
// systemd stops and starts the containers one by one.
func doExitPolicy(r *renderer, key string, v unit.Value) {
	r.allowed(v, key, bare(v.Text), "write continue or stop", []string{"continue", "stop"})
}

// doPod puts a container into a pod: it stops and starts with it.
func doPod(r *renderer, key string, v unit.Value) {
	pod := bare(v.Text)
	r.flag(v.Line, "pod", pod)
	service, ok := serviceOf(pod)
	if !strings.HasSuffix(pod, ".pod") || !ok {
		if !variable(pod) && !containerName(pod) {
			r.fail(v.Line, key+"="+clip(pod)+" does not name a pod", "write the name of its file, such as shop.pod")
		}
		return
	}
	r.needs = append(r.needs, part{"BindsTo=" + service, v.Line}, part{"After=" + service, v.Line})
	if r.isOn("StartWithPod", true) {
		r.install = append(r.install, part{"WantedBy=" + service, v.Line})
	}
}

// podNeeds refuses keys about what belongs to the pod. Podman takes a size of shared
// memory, and so do we; it changes nothing there either.
func (r *renderer) podNeeds(pod unit.Value) {
	if v, ok := r.f.Last(r.Section, "ShmSize"); ok {
		isSize := func(f part) bool { return strings.HasPrefix(f.text, "--shm-size=") }
		r.flags = slices.DeleteFunc(r.flags, isSize)
		r.note(v.Line, "ShmSize= is left out: shared memory belongs to the pod", "move it to [Pod] of "+clip(pod.Text))
	}
	for _, key := range strings.Fields("Network PublishPort IP IP6 NetworkAlias HostName AddHost DNS DNSSearch DNSOption") {
		if v, ok := r.f.Last(r.Section, key); ok {
			r.fail(v.Line, key+"= can't be combined with Pod="+clip(pod.Text)+": it belongs to the pod", "move it to [Pod] of "+clip(pod.Text))
		}
	}
}

// podArgs serves the flags that only podman pod create has, and returns the other words.
func (s *sourceFile) podArgs(v unit.Value, key string, args []string) (rest []string) {
	const noProgram = "a pod has no image and no program here"
	leftOut := map[string]string{
		"--infra-name":           "the pod's own container has the pod's name; to share its network write Pod=" + s.fileName(s.unit),
		"--infra-image":          noProgram,
		"--infra-command":        noProgram,
		"--infra-conmon-pidfile": "systemd knows the pod's process",
		"--exit-policy":          "a pod runs until its unit is stopped",
		"--share-parent":         "each container is in its own unit's cgroup",
	}
	for i := 0; i < len(args); i++ {
		flag, value, given := strings.Cut(args[i], "=")
		if leftOut[flag] == "" && flag != "--share" && flag != "--infra" {
			rest = append(rest, args[i])
			continue
		}
		if !given && flag != "--share-parent" && flag != "--infra" {
			if i++; i == len(args) {
				s.fail(v.Line, key+"=: "+flag+": its value is missing", "write it after the flag")
				break
			}
			value = args[i]
		}
		switch {
		case flag == "--infra" && isOff(value), flag == "--share" && !sharesDefault(value):
			s.fail(v.Line, key+"=: "+flag+"="+clip(value)+": the containers of a pod always share ipc, net and uts, and nothing else", "take it out, or write containers without Pod=")
		case leftOut[flag] != "":
			s.note(v.Line, key+"=: "+flag+" is left out", leftOut[flag])
		}
	}
	return rest
}

// sharesDefault says whether a value of --share asks for the namespaces that every pod shares.
// With a + in front it adds to them.
func sharesDefault(list string) bool {
	standard := []string{"ipc", "net", "uts"}
	list, adds := strings.CutPrefix(list, "+")
	asked := strings.Split(list, ",")
	if adds {
		asked = append(asked, standard...)
	}
	slices.Sort(asked)
	return slices.Equal(slices.Compact(asked), standard)
}
