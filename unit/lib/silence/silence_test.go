package silence

import (
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestSilenceIsNeverARegularEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stream, sender := io.Pipe()
		go func() {
			for range 3 {
				time.Sleep(900 * time.Millisecond)
				io.WriteString(sender, "beat ")
			}
		}()
		limited := Limit(stream, time.Second, func() { sender.Close() })
		for _, want := range []string{"beat beat beat nothing was received for 1s", "nothing was received for 1s"} {
			if text, err := io.ReadAll(limited); fmt.Sprint(string(text), err) != want {
				t.Errorf("got %q and %v, want %s", text, err, want)
			}
		}
	})
}
