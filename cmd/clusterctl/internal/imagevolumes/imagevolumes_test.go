package imagevolumes

import (
	"errors"
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func TestWhatCoversAVolume(t *testing.T) {
	const head = "[Container]\nImage=db:1\n"
	for text, want := range map[string]string{
		head:                                                 "db:1 [/data]",
		head + "Volume=/data":                                "db:1 [/data]",
		head + "Mount=type=volume,target=/data":              "db:1 [/data]",
		head + "Volume=db:/data/below":                       "db:1 [/data]",
		head + "Volume=db-%i:/data/:U":                       "db:1 []",
		head + "Volume=db.volume:/data":                      "db:1 []",
		head + "Mount=type=volume,src=db-%i,dst=/data":       "db:1 []",
		head + "Mount=type=bind,src=%S/db,dst=/data":         "db:1 []",
		head + "Mount=type=tmpfs,dst=/data":                  "db:1 []",
		head + "Tmpfs=/data:size=1m":                         "db:1 []",
		"[Service]\nExecStart=docker run -v /srv:/data db:1": "db:1 []",
		"[Service]\nExecStart=docker pull db:1":              " [/data]",
	} {
		u := usageOf("db@.service", []byte(text+"\n"))
		if got := fmt.Sprint(u.image, " ", u.uncovered([]string{"/data"})); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestAServiceKeepsItsVolumes(t *testing.T) {
	now := deployed{runs: true, usage: usageOf("shop-db@.service", []byte(
		"[Container]\nImage=db:1\nVolume=shop_service.db.own:/own\nMount=type=volume,source=shop_service.db.data-%i,target=/data\n"))}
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
		if v := decide("shop", c.image, c.answer, now); fmt.Sprint(v.Paths, v.Unkept) != c.want {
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
