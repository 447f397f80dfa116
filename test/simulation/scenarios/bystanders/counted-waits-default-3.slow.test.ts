import { testCountedWaits } from './counted-waits.ts';

testCountedWaits('default-3');
