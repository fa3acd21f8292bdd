package run

// These annotations ask for docker's behaviour where units have another by default.
const (
	// OpenStdin gives a unit's program an input that never ends, instead of an empty one.
	OpenStdin = "io.clusterd.stdin=open"
	// UnsetEnv is followed by the image's variables that the program does not get, with commas.
	UnsetEnv = "io.clusterd.unsetenv="
)
