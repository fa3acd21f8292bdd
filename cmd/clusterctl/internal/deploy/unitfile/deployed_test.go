package unitfile

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestWhatKeepsADeployedServiceOnItsMachine(t *testing.T) {
	u := api.Unit{Name: "shop-db.service", States: []api.UnitState{{Hostname: "m2"}}}
	for lines, stays := range map[string]bool{
		"":                                       false,
		"Volume=one:/d":                          true,
		"Volume=one.volume:/d":                   true,
		"AddDevice=/dev/ttyUSB0":                 true,
		"Volume=one:/d\n[X-Cluster]\nData=fresh": false,
		"[X-Cluster]\nHostPath=/srv/a":           true,
		"[X-Cluster]\nHostPath=/etc/app":         true,
		"[X-Cluster]\nHostPath=/etc/localtime":   false,
	} {
		name, s := deployedService("shop", u, []byte("[Unit]\nDescription=db of shop\n[Container]\nImage=app\n"+lines+"\n"))
		if name != "db" || s.Machine != "m2" || s.Stays != stays {
			t.Errorf("%q: got %q, %+v", lines, name, s)
		}
	}
}
