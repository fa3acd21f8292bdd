package peers

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestASourceThatTricklesIsGivenUp(t *testing.T) {
	for bytesPerSecond, wantWhole := range map[int]bool{100: false, stallBytes / 10: true} {
		synctest.Test(t, func(t *testing.T) {
			const seconds = 60
			from, source := io.Pipe()
			var got bytes.Buffer
			go copyWatched(&got, from, time.AfterFunc(answerMax, func() { from.Close() }))
			for range seconds {
				time.Sleep(time.Second)
				_, _ = source.Write(make([]byte, bytesPerSecond))
			}
			source.Close()
			synctest.Wait()
			if whole := got.Len() == seconds*bytesPerSecond; whole != wantWhole {
				t.Errorf("at %d bytes a second, %d bytes were taken", bytesPerSecond, got.Len())
			}
		})
	}
}
