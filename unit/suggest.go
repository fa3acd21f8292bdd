package unit

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/suggest"
)

// commonMistakes are settings that systemd doesn't have and people write, each
// with the one that does what they mean.
const commonMistakes = " EnvFile=EnvironmentFile EnvironmentFiles=EnvironmentFile ExecPreStart=ExecStartPre ExecPostStart=ExecStartPost ExecPreStop=ExecStop ExecPostStop=ExecStopPost" +
	" RestartInterval=RestartSec RestartDelay=RestartSec StartTimeout=TimeoutStartSec StopTimeout=TimeoutStopSec Username=User MaxMemory=MemoryMax MaxTasks=TasksMax" +
	" ConditionFileExists=ConditionPathExists WorkDir=WorkingDirectory Cwd=WorkingDirectory Command=ExecStart Depends=Requires DependsOn=Requires Device=What MountPoint=Where "

// correctionOf is the setting meant by a common mistake; empty when key is not one.
func correctionOf(key string) string {
	_, rest, ok := strings.Cut(commonMistakes, " "+key+"=")
	if !ok {
		return ""
	}
	word, _, _ := strings.Cut(rest, " ")
	return word
}

// suggestUnit names the unit that a name without a type may have been meant to be.
func suggestUnit(name, typ string) string {
	const targets = " basic default getty graphical local-fs multi-user network network-online network-pre nss-lookup nss-user-lookup remote-fs rescue shutdown sockets sysinit time-sync timers "
	stem, suffix, dotted := cutLast(name, ".")
	if dotted {
		if best := suggest.Word(suffix, slices.Values(types)); best != "" {
			return stem + "." + best
		}
	}
	if strings.Contains(targets, " "+name+" ") {
		return name + ".target"
	}
	return name + "." + typ
}

func cutLast(s, at string) (before, after string, found bool) {
	if i := strings.LastIndex(s, at); i >= 0 {
		return s[:i], s[i+len(at):], true
	}
	return s, "", false
}
