package systemd

import "testing"

func TestOnlyGlobalTimersKeepTheirStamps(t *testing.T) {
	const timer = "[Timer]\nOnCalendar=daily\nPersistent=yes\n[X-Cluster]\n"
	for text, want := range map[string]bool{
		timer:                                false,
		timer + "Global=yes\n":               true,
		timer + "Global=yes\nAppliedAs=pr\n": false,
	} {
		if got := needsStamp("pr-tidy.timer", []byte(text)); got != want {
			t.Errorf("got %t for\n%s", got, text)
		}
	}
}
