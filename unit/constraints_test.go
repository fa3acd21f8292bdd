package unit_test

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
)

// fleet's API and import check with AllowUnknown.
func TestAConstraintIsNeverDropped(t *testing.T) {
	for lines, fix := range map[string]string{
		"[X-Fleet]\nMachineMetdata=a=b":           "use MachineMetadata=",
		"[X-Fleet]\nmachineid=m1":                 "use MachineID=",
		"[X-Fleet]\nConflict=db*":                 "use Conflicts=",
		"[X-Fleet]\nX-Conflict=db*":               "use Conflicts=",
		"[X-Fleet]\nX-ConditionMachineOff=db":     "use MachineOf=",
		"[X-Fleet]\nX-MachineOf=db":               "use MachineOf=",
		"[X-Fleet]\nX-ConditionRegion=eu":         "use Global=, MachineID=",
		"[X-Fleet]\nMachineBootID=abcd":           "use ",
		"[X-Fleet]\nNodeSelector=a=b":             "use MachineMetadata=",
		"[X-Fleet]\nMachineMetadata=eu":           "write it as key=value",
		"[X-Flete]\nMachineOf=db":                 "write [X-Fleet]",
		"[x-fleet]\nMachineOff=db":                "write [X-Fleet]",
		"[Fleet]\nGlobal=true":                    "write [X-Fleet]",
		"[XFleet]\nX-Conflicts=db*":               "write [X-Fleet]",
		"[Cluster]\nMachineID=m1":                 "write [X-Cluster]",
		"X-ConditionMachineOf=db.service":         "move it to [X-Cluster]",
		"[Unit]\nMachineMetadata=a=b":             "move it to [X-Cluster]",
		"[X-Fleet]\nColour=red\nTeam=ops":         "",
		"[X-FleetMonitor]\nName=nightly":          "",
		"[X-Fleet]\nX-ConditionMachineBootID=abc": "",
	} {
		f := parse(t, "web.service", "[Service]\nExecStart=/bin/true\n"+lines+"\n")
		err := unit.Errors(f.Check("web.service", unit.CheckOptions{AllowUnknown: true}))
		if (err == nil) != (fix == "") || err != nil && !strings.Contains(err.Error(), fix) {
			t.Errorf("%q: got %v, want the fix %q", lines, err, fix)
		}
		if _, err := f.Options("web.service"); err != nil {
			t.Errorf("%q: a stored unit would stop: %v", lines, err)
		}
	}
}

func TestAnExternalVolumeIsOneThatTheUnitNames(t *testing.T) {
	const service = "[Service]\nStateDirectory=app\nExecStart=/usr/bin/docker run -v media:/m -v db-%i:/d app\n[X-Cluster]\n"
	for value, isRefused := range map[string]bool{
		"media": false, "media db-%i": false, "state.app": false, "medai": true, "media.volume": true, "/srv": true,
	} {
		f := parse(t, "web@1.service", service+"ExternalVolume="+value+"\n")
		if err := unit.Errors(f.Check("web@1.service", unit.CheckOptions{})); (err != nil) != isRefused {
			t.Errorf("%s: got %v", value, err)
		}
	}
}
