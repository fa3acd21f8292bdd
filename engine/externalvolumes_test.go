package engine

import "testing"

func TestAUnitRunsOnlyWhereItsExternalVolumeIs(t *testing.T) {
	const (
		external = " launched Volume=media ExternalVolume=media"
		onM3     = "volume m3 media db.service\n"
	)
	for _, c := range []struct {
		name  string
		steps []string
		want  string
	}{
		{"no machine has it", []string{"unit web.service" + external}, "…no external volume media…volume import media…"},
		{"it is imported later", []string{"unit web.service" + external, "volume m2 media"}, "m2/web"},
		{"instances follow it", []string{onM3 + "unit web@1.service" + external + "\nunit web@2.service" + external},
			"m3/web@1 | m3/web@2"},
		{"so does a cache", []string{onM3 + "unit web.service" + external + " Data=fresh"}, "m3/web"},
		{"its machine is removed", []string{onM3 + "unit web.service" + external, "dies m3\nremoved m3"},
			"…no external volume media…"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, threeProbing)
			settled(w, c.steps...)
			if got := w.places(); !matchesGaps(got, c.want) {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}
