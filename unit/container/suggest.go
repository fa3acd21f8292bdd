package container

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/run"
	"github.com/clusterd/clusterd/unit/suggest"
)

// didYouMean is the fix for a key that doesn't exist.
func didYouMean(section, name string, known map[string]key) string {
	own := section + strings.ToUpper(name[:1]) + name[1:] // [Volume] has VolumeName=, and no Name=
	best, other := suggest.Word(name, slices.Values(slices.Sorted(maps.Keys(known)))), elsewhere(name)
	switch {
	case known[own].do != nil:
		return "did you mean " + own + "=?"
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
