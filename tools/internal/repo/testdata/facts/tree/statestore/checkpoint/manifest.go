package checkpoint

type Manifest struct {
	Number int
	Sent   bool
	Input  struct{ From int }
}
