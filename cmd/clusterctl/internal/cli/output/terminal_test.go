package output

import (
	"fmt"
	"math"
	"testing"
)

// No text vanishes on a light terminal, nor on a dark one.
func TestColoursCanBeRead(t *testing.T) {
	backgrounds := map[string][3]int{
		"black": {0, 0, 0}, "white": {255, 255, 255}, "Solarized light": {0xfd, 0xf6, 0xe3}, "Solarized dark": {0, 0x2b, 0x36}, "GNOME's dark": {0x17, 0x14, 0x21},
	}
	for _, colour := range []string{Red, Orange, Green} {
		var number int
		if _, err := fmt.Sscanf(colour, "\x1b[1;38;5;%dm", &number); err != nil {
			if _, err := fmt.Sscanf(colour, "\x1b[38;5;%dm", &number); err != nil {
				t.Fatalf("%q is of the terminal's palette, and may be anything", colour)
			}
		}
		for name, behind := range backgrounds {
			if c := contrast(ofCube(number), behind); c < 3 {
				t.Errorf("%q on %s: contrast %.1f", colour, name, c)
			}
		}
	}
}

// ofCube is one of the 216 colours that are the same in all terminals.
func ofCube(n int) (rgb [3]int) {
	for i, step := range []int{36, 6, 1} {
		if level := (n - 16) / step % 6; level > 0 {
			rgb[i] = 55 + 40*level
		}
	}
	return rgb
}

// contrast is as WCAG 2 has it: 1 is none, 21 that of black and white.
func contrast(a, b [3]int) float64 {
	light := func(rgb [3]int) (sum float64) {
		for i, weight := range []float64{0.2126, 0.7152, 0.0722} {
			part := float64(rgb[i]) / 255
			if part <= 0.03928 {
				sum += weight * part / 12.92
			} else {
				sum += weight * math.Pow((part+0.055)/1.055, 2.4)
			}
		}
		return sum
	}
	x, y := light(a), light(b)
	return (max(x, y) + 0.05) / (min(x, y) + 0.05)
}
