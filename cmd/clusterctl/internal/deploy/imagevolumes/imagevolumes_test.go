package imagevolumes

import (
	"errors"
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

func TestAServiceKeepsItsVolumes(t *testing.T) {
	now := deployed{runs: true, Usage: imagemount.UsageOf("shop-db@.service", []byte(
		"["+unit.ComposeSection+"]\nService=db\n"+
			"[Container]\nImage=db:1\nVolume=shop_service.db.own:/own\n"+
			"Mount=type=volume,source=shop_service.db.data-%i,target=/data\n"))}
	other := answer{ImageVolumes: api.ImageVolumes{Paths: []string{"/new"}}}
	for _, c := range []struct {
		name, image string
		answer      answer
		want        string
	}{
		{"the image registry is down", "db:2", answer{err: errors.New("down")}, "[/data] []"},
		{"its tag has moved", "db:1", other, "[/data /new] [/new]"},
		{"another image has another path", "db:2", other, "[/new] [/new]"},
	} {
		if v := decide(c.image, c.answer, now); fmt.Sprint(v.Paths, v.Unkept) != c.want {
			t.Errorf("%s: got %v, want %s", c.name, v, c.want)
		}
	}
}

func TestAScaledServiceIsNotNew(t *testing.T) {
	for _, c := range []struct {
		before, after unit.Name
		same          bool
	}{
		{"shop-db.service", "shop-db.service", true},
		{"shop-db.service", "shop-db@.service", true},
		{"shop-db.service", "shop-db-1.service", true},
		{"shop-db@.service", "shop-db.service", true},
		{"shop-dbs.service", "shop-db.service", false},
		{"shop-web.service", "shop-web-1.service", false}, // web is still there
	} {
		all := []Service{{Unit: c.after}, {Unit: "shop-web.service"}}
		if found := unitOf(all[0], all, []api.Unit{{Name: c.before, Hash: "a"}}) != nil; found != c.same {
			t.Errorf("%s is taken for %s: %t, want %t", c.after, c.before, found, c.same)
		}
	}
}
