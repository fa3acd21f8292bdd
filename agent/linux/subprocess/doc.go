// Package subprocess finds our other programs, and runs programs whose output must arrive whole.
//
// Building their commands and explaining their errors are left to the callers.
package subprocess
