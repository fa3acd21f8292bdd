package compose

import (
	"strings"
	"testing"
)

func TestLimitKeepsWhatTheChosenServicesNeed(t *testing.T) {
	for chosen, want := range map[string]string{
		"web":    "p.network p-web.build p-web.container p-env.KEY",
		"worker": "p.network p-web.build p-worker.container p-env.KEY2 p_path.queue",
		"db":     "p.network p-db.container p_path.data",
		"none":   "p.network",
	} {
		p := Project{
			Units: []Unit{
				{File: "p.network"},
				{File: "p-web.build", Service: "web", Text: []byte("[Build]\nImageTag=app:1\n")},
				{File: "p-web.container", Service: "web", Text: []byte("Image=app:1\nSecret=p-env.KEY,type=env\n")},
				{File: "p-worker.container", Service: "worker", Text: []byte("Image=app:1\nSecret=p-env.KEY2\nVolume=p_path.queue:/q\n")},
				{File: "p-db.container", Service: "db", Text: []byte("Image=app:12\nMount=type=volume,source=p_path.data,target=/d\n")},
			},
			Needs: Needs{
				Secrets: []Secret{{Name: "p-env.KEY"}, {Name: "p-env.KEY2"}},
				Seeds:   []Seed{{Volume: "p_path.data"}, {Volume: "p_path.queue"}},
			},
		}
		p.Limit(map[string]bool{chosen: true})
		var got []string
		for _, u := range p.Units {
			got = append(got, u.File)
		}
		for _, s := range p.Needs.Secrets {
			got = append(got, s.Name)
		}
		for _, s := range p.Needs.Seeds {
			got = append(got, s.Volume)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", chosen, got, want)
		}
	}
}
