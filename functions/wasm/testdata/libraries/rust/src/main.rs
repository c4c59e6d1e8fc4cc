mod work;

fn main() {
    for seed in 0..2000 {
        println!("{}", work::run(seed));
    }
}
