module example/app

go 1.27.0

require (
	github.com/sashabaranov/go-openai v1.44.0
	github.com/weir-run/weir v0.0.0
)

replace github.com/weir-run/weir => ../../../../../..
