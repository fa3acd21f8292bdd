package advice

import (
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestWhereUnitsAreAfterTheirVolumeHasMoved(t *testing.T) {
	db := []unit.Name{"db.service"}
	for _, tt := range []struct {
		name    string
		options unit.Options
		move    []unit.Name
		want    string
	}{
		{"it follows", unit.Options{}, nil, "[m2] 0"},
		{"it is tied to its machine", unit.Options{MachineID: "m1"}, nil, "[] 1"},
		{"it conflicts with a unit there", unit.Options{Conflicts: []string{"web.service"}}, nil, "[] 1"},
		{"with Data=fresh it stays", unit.Options{Fresh: true}, nil, "[m1] 0"},
		{"unless it is moved", unit.Options{Fresh: true}, db, "[m2] 0"},
	} {
		c := placement.New()
		for _, m := range []registry.MachineID{"m1", "m2"} {
			c.SetMachine(placement.Machine{ID: m, Hostname: string(m)})
		}
		c.SetUnit(placement.Unit{Name: db[0], Wanted: true, Launched: true, Active: true, Volumes: []string{"v"}, Options: tt.options})
		c.SetUnit(placement.Unit{Name: "web.service", Wanted: true, Launched: true})
		c.Put("m1", db[0], placement.Place{Since: 1})
		c.Put("m2", "web.service", placement.Place{Since: 1})
		c.SetVolume("m1", placement.Volume{Name: "v", Users: db, Used: 1})
		plan := api.VolumePlan{Volumes: []api.Volume{{Name: "v", Machine: "m1", Units: db}}, Stop: db, Move: tt.move}
		after, on := c.Simulate(moveVolumes(c, api.ForeseenMove{VolumePlan: plan, To: "m2"})), []registry.MachineID{"m1"}
		for _, move := range after.Moves {
			on = move.To
		}
		if got := fmt.Sprint(on, len(after.Pending)); got != tt.want {
			t.Errorf("%s: got %s, want %s: %+v", tt.name, got, tt.want, after)
		}
	}
}
