// Package compose tests compose projects, and compares their behaviour with Docker's.
package compose
