package router

type Problem struct {
	Type, Title string
	Status      int
}
