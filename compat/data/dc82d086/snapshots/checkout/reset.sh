git checkout --quiet cart.txt
